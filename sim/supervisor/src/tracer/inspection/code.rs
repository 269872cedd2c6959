//! Turns the registers of a thread into its stack: `framehop` unwinds by the tables of each file, and `addr2line` finds the names.
//!
//! Code without such tables, like that of a JIT compiler, is unwound by its frame pointers. A file that cannot be read gives frames
//! without names, because a failure must be reported all the same.

use std::collections::BTreeMap;
use std::fs::File;
use std::mem::offset_of;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use addr2line::Loader;
use elf::ElfStream;
use elf::abi::PT_LOAD;
use elf::endian::LittleEndian;
use framehop::x86_64::{CacheX86_64, UnwindRegsX86_64, UnwinderX86_64};
use framehop::{ExplicitModuleSectionInfo, FrameAddress, Module};
use nix::libc::{self, ucontext_t};

use super::python;
use crate::kernel::Tracee;
use crate::stack::{Frame, Stack};
use crate::tracer::Result;
use crate::tracer::mappings::{Mapping, mappings};
use crate::view::{View, WORKING_DIRECTORY};

const MAX_FRAMES: usize = 200;

/// `mov rax, 15; syscall`, to which a handler of a signal returns.
const SIGRETURN: [u8; 9] = [0x48, 0xc7, 0xc0, 0x0f, 0, 0, 0, 0x0f, 0x05];

/// Parts of the paths of sources and programs that a user has only installed.
const OF_LIBRARIES: [&str; 8] =
    ["/rustc/", "/rust/deps/", "/rustlib/", "/.cargo/registry/", "/.cargo/git/", "/pkg/mod/", "/lib/python", "/lib/go"];

/// The beginnings of the functions that compilers and runtimes link into a program.
const OF_RUNTIMES: [&str; 8] = ["_", "std::", "core::", "alloc::", "test::", "<", "runtime.", "rust_"];

type Unwinder = UnwinderX86_64<Vec<u8>>;

/// The executable part of a file, at its addresses in a process.
struct Image {
    unwinder: Unwinder,
    loader: Loader,
    /// An address in the process minus that in the file.
    bias: u64,
    /// Those of [`python::FUNCTIONS`] that it defines, at their addresses in the process.
    functions: BTreeMap<String, u64>,
}

#[derive(Default)]
pub struct Code {
    /// By the inode and the first address.
    images: BTreeMap<(u64, u64), Option<Rc<Image>>>,
}

pub fn is_of_library(path: &Path) -> bool {
    // Containers often have the application in /usr/src.
    path.starts_with("/usr") && !path.starts_with("/usr/src")
        || OF_LIBRARIES.iter().any(|part| path.to_string_lossy().contains(part))
}

/// The path of a source as the user would write it.
pub fn short_path(path: &Path, view: &View) -> PathBuf {
    let path = view.real_path(&Path::new(WORKING_DIRECTORY).join(path));
    match path.strip_prefix(view.real_path(WORKING_DIRECTORY.as_ref())) {
        _ if is_of_library(&path) => path.file_name().map_or_else(|| path.clone(), PathBuf::from),
        Ok(rest) => rest.components().collect(),
        Err(_) => path,
    }
}

impl Image {
    fn load(path: &Path, mapping: &Mapping) -> Option<Self> {
        let mut elf = ElfStream::<LittleEndian, _>::open_stream(File::open(path).ok()?).ok()?;
        let is_mapped = |it: &&elf::segment::ProgramHeader| {
            it.p_type == PT_LOAD && it.p_flags & elf::abi::PF_X != 0 && mapping.offset < it.p_offset + it.p_filesz
        };
        let segment = *elf.segments().iter().find(is_mapped)?;
        let bias =
            (mapping.addresses.start + segment.p_offset).wrapping_sub(mapping.offset).wrapping_sub(segment.p_vaddr);
        let mut section = |name| {
            let header = elf.section_header_by_name(name).ok().flatten().copied()?;
            let (bytes, None) = elf.section_data(&header).ok()? else { return None };
            Some((header.sh_addr..header.sh_addr + header.sh_size, bytes.to_vec()))
        };
        let (eh_frame_svma, eh_frame) = section(".eh_frame").unzip();
        let (eh_frame_hdr_svma, eh_frame_hdr) = section(".eh_frame_hdr").unzip();
        let sections = ExplicitModuleSectionInfo {
            eh_frame_svma,
            eh_frame,
            eh_frame_hdr_svma,
            eh_frame_hdr,
            debug_frame: section(".debug_frame").map(|(_, bytes)| bytes),
            ..Default::default()
        };
        let mut unwinder = Unwinder::new();
        unwinder.add_module(Module::new(String::new(), mapping.addresses.clone(), bias, sections));
        let mut functions = BTreeMap::new();
        let is_python = mapping.name.file_name().is_some_and(|name| name.to_string_lossy().contains("python"));
        for is_dynamic in [true, false].into_iter().filter(|_| is_python) {
            let table = if is_dynamic { elf.dynamic_symbol_table() } else { elf.symbol_table() };
            let Ok(Some((symbols, names))) = table else { continue };
            for symbol in symbols.iter().filter(|symbol| !symbol.is_undefined()) {
                let name = names.get(symbol.st_name as usize).ok().filter(|name| python::FUNCTIONS.contains(name));
                functions.extend(name.map(|name| (name.to_owned(), bias.wrapping_add(symbol.st_value))));
            }
        }
        Some(Self { unwinder, loader: Loader::new(path).ok()?, bias, functions })
    }

    /// One frame, and before it one for each function that was inlined there.
    fn frames(&self, address: u64, file: &Path, view: &View) -> Vec<Frame> {
        let address = address.wrapping_sub(self.bias);
        let symbol =
            self.loader.find_symbol(address).map(|name| addr2line::demangle_auto(name.into(), None).into_owned());
        let mut frames = Vec::new();
        if let Ok(mut found) = self.loader.find_frames(address) {
            while let Ok(Some(addr2line::Frame { function, location: Some(location), .. })) = found.next() {
                let Some((source, line)) = location.file.map(Path::new).zip(location.line) else { continue };
                let function =
                    function.and_then(|name| Some(name.demangle().ok()?.into_owned())).or_else(|| symbol.clone());
                frames.push(Frame {
                    function: function.unwrap_or_else(|| "?".into()),
                    place: format!("{}:{line}", short_path(source, view).display()),
                    is_own: !is_of_library(source) && !is_of_library(file),
                });
            }
        }
        if frames.is_empty() {
            let is_own =
                |name: &String| !is_of_library(file) && OF_RUNTIMES.iter().all(|start| !name.starts_with(start));
            frames.push(Frame {
                is_own: symbol.as_ref().is_some_and(is_own) && self.loader.get_section_range(b".debug_info").is_none(),
                function: symbol.unwrap_or_else(|| format!("{address:#x}")),
                place: file.file_name().unwrap_or_default().display().to_string(),
            });
        }
        frames
    }
}

impl Code {
    fn image(&mut self, tracee: Tracee, mapping: &Mapping) -> Option<Rc<Image>> {
        let load = || Image::load(&tracee.reach("cwd", &mapping.name), mapping).map(Rc::new);
        (mapping.inode != 0)
            .then(|| self.images.entry((mapping.inode, mapping.addresses.start)).or_insert_with(load).clone())?
    }

    /// The addresses of these functions, if one file of Python in the process has all of them.
    pub fn find_functions<const N: usize>(&mut self, tracee: Tracee, names: [&str; N]) -> Result<Option<[u64; N]>> {
        let is_python = |it: &&Mapping| it.rights.contains('x') && it.name.to_string_lossy().contains("python");
        let has_own_name =
            |it: &&Mapping| it.name.file_name().is_some_and(|name| !name.to_string_lossy().contains("cpython-"));
        Ok(mappings(tracee)?.iter().filter(is_python).filter(has_own_name).find_map(|mapping| {
            let image = self.image(tracee, mapping)?;
            names.iter().map(|name| image.functions.get(*name).copied()).collect::<Option<Vec<_>>>()?.try_into().ok()
        }))
    }

    /// It is empty for a thread that is not stopped, as one that sleeps in the kernel.
    pub fn stack(&mut self, tracee: Tracee, view: &View) -> Result<Stack> {
        let Ok(first) = tracee.registers() else { return Ok(Stack::default()) };
        let code: Vec<Mapping> = mappings(tracee)?.into_iter().filter(|mapping| mapping.rights.contains('x')).collect();
        let mut read = |address| tracee.read_words(address).map(|[word]| word).map_err(drop);
        let mut registers = UnwindRegsX86_64::new(first.rip, first.rsp, first.rbp);
        let (mut address, mut frames) = (FrameAddress::from_instruction_pointer(first.rip), Vec::new());
        let (mut cache, plain) = (CacheX86_64::new(), Unwinder::new());
        for _ in 0..MAX_FRAMES {
            if tracee.read(address.address(), SIGRETURN.len()).is_ok_and(|code| code == SIGRETURN) {
                let saved = registers.sp() + offset_of!(ucontext_t, uc_mcontext) as u64;
                let [Ok(ip), Ok(sp), Ok(bp)] =
                    [libc::REG_RIP, libc::REG_RSP, libc::REG_RBP].map(|it| read(saved + 8 * it as u64))
                else {
                    break;
                };
                // The handler only reports what has happened here.
                for Frame { is_own, .. } in &mut frames {
                    *is_own = false;
                }
                (registers, address) = (UnwindRegsX86_64::new(ip, sp, bp), FrameAddress::from_instruction_pointer(ip));
            }
            let mapping = code.iter().find(|mapping| mapping.addresses.contains(&address.address_for_lookup()));
            let image = mapping.and_then(|mapping| self.image(tracee, mapping));
            match image.as_ref().zip(mapping) {
                Some((image, mapping)) => {
                    frames.extend(image.frames(address.address_for_lookup(), &view.real_path(&mapping.name), view));
                }
                None => frames.push(Frame {
                    function: format!("{:#x}", address.address()),
                    place: "no file".into(),
                    is_own: false,
                }),
            }
            let next = if mapping.is_none() && !address.is_return_address() {
                // A call through a wrong pointer has left only its return address.
                registers.set_sp(registers.sp() + 8);
                read(registers.sp() - 8).ok().and_then(FrameAddress::from_return_address)
            } else {
                let unwinder = image.as_ref().map_or(&plain, |image| &image.unwinder);
                unwinder.unwind_frame(address, &mut registers, &mut cache, &mut read).ok().flatten()
            };
            let Some(next) = next else { break };
            address = next;
        }
        Ok(Stack(frames))
    }
}
