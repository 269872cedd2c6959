//! Tells which functions a run enters, in a program that was not built for coverage.
//!
//! The first byte of each watched function is replaced by a breakpoint, in the memory of this process. The handler of `SIGTRAP`
//! notes the call, puts the byte back, and lets the function go on. So a run pays one signal for each function that it enters, and
//! a sweep pays nothing. An inlined function has no first byte, and counts as a part of its caller.
//!
//! The breakpoints belong to the whole process, so only one run is watched at a time.

#![expect(unsafe_code, reason = "sets breakpoints in the program's own code")]

use std::ffi::{c_int, c_void};
use std::ptr;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU8, AtomicUsize};

use commands::files;

use super::spectrum::Call;
use super::symbols::{self, SYMBOLS, Symbol};

/// The instruction `int3`.
const BREAKPOINT: u8 = 0xCC;
const PAGE_BYTES: usize = 4_096;

struct Function {
    symbol: &'static Symbol,
    first_byte: u8,
    /// The value of [`CALLS`] at its first call, or 0 if there was none.
    order: AtomicUsize,
    return_address: AtomicUsize,
}

/// All of the program, in order of address. Their code is writable.
static FUNCTIONS: OnceLock<Vec<Function>> = OnceLock::new();
static CALLS: AtomicUsize = AtomicUsize::new(1);

pub(super) struct Coverage(Vec<&'static Function>);

impl Coverage {
    /// Watches nothing if the machine does not allow it. The handler runs code of this crate and of the standard library, so
    /// `is_watched` must refuse those.
    pub fn of(is_watched: &dyn Fn(&str) -> bool) -> Self {
        if !SYMBOLS.iter().any(|symbol| is_watched(&symbol.path)) {
            return Self(Vec::new());
        }
        let functions = FUNCTIONS.get_or_init(|| prepare().unwrap_or_default());
        Self(functions.iter().filter(|function| is_watched(&function.symbol.path)).collect())
    }

    /// Also returns the first call of each function, in order.
    pub fn watch<T>(&self, run: impl FnOnce() -> T) -> (T, Vec<Call>) {
        for function in &self.0 {
            function.order.store(0, SeqCst);
            function.begin_with(BREAKPOINT);
        }
        let result = run();
        for function in &self.0 {
            function.begin_with(function.first_byte);
        }
        let mut entered: Vec<_> = self.0.iter().filter(|function| function.order.load(SeqCst) > 0).collect();
        entered.sort_by_cached_key(|function| function.order.load(SeqCst));
        let calls = entered.into_iter().map(|function| Call {
            function: function.symbol,
            caller: symbols::containing(function.return_address.load(SeqCst).saturating_sub(1)),
        });
        (result, calls.collect())
    }
}

impl Function {
    fn begin_with(&self, byte: u8) {
        // SAFETY: `prepare` has made the code writable, and no reference points to it. Another thread sees either the breakpoint or
        // the original byte, and both lead to the same instruction.
        unsafe { AtomicU8::from_ptr(ptr::with_exposed_provenance_mut(self.symbol.address)) }.store(byte, SeqCst);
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
    let bytes = code.last()?.address + 1 - start;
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
        // SAFETY: `mprotect` has accepted this page, so it is mapped and readable.
        first_byte: unsafe { ptr::with_exposed_provenance::<u8>(symbol.address).read() },
        order: AtomicUsize::new(0),
        return_address: AtomicUsize::new(0),
    };
    is_ready.then(|| code.into_iter().map(function).collect())
}

extern "C" fn on_breakpoint(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: The kernel passes the context of the interrupted thread, which nothing else uses now.
    let registers = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs };
    registers[libc::REG_RIP as usize] -= 1;
    let [address, stack] = [libc::REG_RIP, libc::REG_RSP].map(|register| registers[register as usize] as usize);
    let functions = FUNCTIONS.get().map_or(&[][..], Vec::as_slice);
    let Ok(index) = functions.binary_search_by_key(&address, |function| function.symbol.address) else {
        // Without the handler, this signal would have ended the process too.
        std::process::abort()
    };
    let function = &functions[index];
    // SAFETY: At the first byte of a function, the return address is on top of the stack.
    function.return_address.store(unsafe { ptr::with_exposed_provenance::<usize>(stack).read() }, SeqCst);
    function.order.store(CALLS.fetch_add(1, SeqCst), SeqCst);
    function.begin_with(function.first_byte);
}
