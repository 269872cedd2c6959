//! Tells which [basic blocks](super::blocks) a run enters, in a program that was not built for coverage.
//!
//! The first byte of each watched block is replaced by a breakpoint, in the memory of this process. The handler of `SIGTRAP`
//! notes the entry, puts the byte back, and lets the block go on. So a run pays one signal for each block that it enters, and
//! a sweep pays nothing.
//!
//! The breakpoints belong to the whole process, so only one run is watched at a time.

#![expect(unsafe_code, reason = "sets breakpoints in the program's own code")]

use std::ffi::{c_int, c_void};
use std::ptr;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU8, AtomicUsize};

use commands::files;

use super::blocks::{self, Code};
use super::symbols::{SYMBOLS, Symbol};

/// The instruction `int3`.
const BREAKPOINT: u8 = 0xCC;
const PAGE_BYTES: usize = 4_096;

struct Function {
    symbol: &'static Symbol,
    first_block: Block,
    /// In order of address. They are looked for when a failing run has entered the function.
    later_blocks: OnceLock<Vec<Block>>,
}

struct Block {
    address: usize,
    first_byte: u8,
    /// The value of [`ENTRIES`] when the run first entered it, or 0 if it has not.
    order: AtomicUsize,
}

/// All of the program, in order of address. Their code is writable.
static FUNCTIONS: OnceLock<Vec<Function>> = OnceLock::new();
static ENTRIES: AtomicUsize = AtomicUsize::new(1);

pub(super) struct Coverage(Vec<&'static Block>);

impl Coverage {
    /// Watches the blocks of the functions that `run` enters, or nothing if the machine does not allow it. The handler runs code of
    /// this crate and of the standard library, so `is_watched` must refuse those.
    pub fn of(is_watched: &dyn Fn(&str) -> bool, run: impl FnOnce()) -> Self {
        if !SYMBOLS.iter().any(|symbol| is_watched(&symbol.path)) {
            return Self(Vec::new());
        }
        let all = FUNCTIONS.get_or_init(|| prepare().unwrap_or_default());
        let mut functions: Vec<&Function> = all.iter().filter(|function| is_watched(&function.symbol.path)).collect();
        Self(functions.iter().map(|function| &function.first_block).collect()).watch(run);
        functions.retain(|function| function.first_block.was_entered());
        let code: Vec<Code> = functions.iter().map(|function| function.code()).collect();
        let mut watched = Vec::new();
        for (function, addresses) in functions.into_iter().zip(blocks::of(&code)) {
            watched.push(&function.first_block);
            watched.extend(function.later_blocks.get_or_init(|| addresses.into_iter().map(Block::at).collect()));
        }
        Self(watched)
    }

    /// Goes on watching only the blocks with these addresses.
    pub fn retain(&mut self, is_wanted: impl Fn(usize) -> bool) {
        self.0.retain(|block| is_wanted(block.address));
    }

    /// Also returns the addresses of the blocks that the run enters, in the order of their first entries.
    pub fn watch<T>(&self, run: impl FnOnce() -> T) -> (T, Vec<usize>) {
        for block in &self.0 {
            block.order.store(0, SeqCst);
            block.begin_with(BREAKPOINT);
        }
        let result = run();
        for block in &self.0 {
            block.begin_with(block.first_byte);
        }
        let mut entered: Vec<_> = self.0.iter().filter(|block| block.was_entered()).collect();
        entered.sort_by_cached_key(|block| block.order.load(SeqCst));
        (result, entered.into_iter().map(|block| block.address).collect())
    }
}

impl Function {
    fn code(&self) -> Code {
        let Symbol { address, bytes, .. } = *self.symbol;
        // SAFETY: `prepare` has made the code readable, and no breakpoint is set now.
        let bytes = unsafe { std::slice::from_raw_parts(ptr::with_exposed_provenance::<u8>(address), bytes) };
        Code { address, bytes: bytes.to_vec() }
    }
}

impl Block {
    fn at(address: usize) -> Self {
        // SAFETY: The address is within a function, which `prepare` has made readable.
        let first_byte = unsafe { ptr::with_exposed_provenance::<u8>(address).read() };
        Self { address, first_byte, order: AtomicUsize::new(0) }
    }

    fn was_entered(&self) -> bool {
        self.order.load(SeqCst) > 0
    }

    fn begin_with(&self, byte: u8) {
        // SAFETY: `prepare` has made the code writable, and no reference points to it. Another thread sees either the breakpoint or
        // the original byte, and both lead to the same instruction.
        unsafe { AtomicU8::from_ptr(ptr::with_exposed_provenance_mut(self.address)) }.store(byte, SeqCst);
    }
}

/// Makes the code writable, and installs the handler.
fn prepare() -> Option<Vec<Function>> {
    // A debugger would stop at each breakpoint.
    let status = files::read("/proc/self/status".as_ref()).ok()?;
    if !String::from_utf8_lossy(&status).contains("TracerPid:\t0\n") {
        return None;
    }
    let code: Vec<&'static Symbol> = SYMBOLS.iter().filter(|symbol| symbol.is_code).collect();
    let start = code.first()?.address / PAGE_BYTES * PAGE_BYTES;
    let bytes = code.last().map(|last| last.address + last.bytes)? - start;
    let access = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
    // SAFETY: The pages lose no permission. A `sigaction` of zeros is valid, and the handler has the signature for `SA_SIGINFO`.
    let is_ready = unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = (on_breakpoint as *const ()).expose_provenance();
        action.sa_flags = libc::SA_SIGINFO;
        libc::mprotect(ptr::with_exposed_provenance_mut(start), bytes, access) == 0
            && libc::sigaction(libc::SIGTRAP, &raw const action, ptr::null_mut()) == 0
    };
    let function = |symbol: &'static Symbol| Function {
        symbol,
        first_block: Block::at(symbol.address),
        later_blocks: OnceLock::new(),
    };
    is_ready.then(|| code.into_iter().map(function).collect())
}

extern "C" fn on_breakpoint(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: The kernel passes the context of the interrupted thread, which nothing else uses now.
    let registers = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs };
    registers[libc::REG_RIP as usize] -= 1;
    let Some(block) = find_block(registers[libc::REG_RIP as usize] as usize) else {
        // Without the handler, this signal would have ended the process too.
        std::process::abort()
    };
    block.order.store(ENTRIES.fetch_add(1, SeqCst), SeqCst);
    block.begin_with(block.first_byte);
}

fn find_block(address: usize) -> Option<&'static Block> {
    let functions = FUNCTIONS.get()?;
    match functions.binary_search_by_key(&address, |function| function.first_block.address) {
        Ok(index) => Some(&functions[index].first_block),
        Err(next) => {
            let blocks = functions[..next].last()?.later_blocks.get()?;
            blocks.get(blocks.binary_search_by_key(&address, |block| block.address).ok()?)
        }
    }
}
