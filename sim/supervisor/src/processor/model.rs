//! What the processor says about itself. It is a Haswell with one core: the level x86-64-v3, with AES and carry-less products.
//!
//! It admits to no `rdrand`, so libraries ask the kernel for random numbers, and compilers at run time never emit it.
//! Each number here can change digests.

use std::arch::x86_64::__cpuid_count;

use nix::libc;

use crate::error::{Context, Error};

const VENDOR: &str = "GenuineIntel";
const NAME: &str = "Orrery virtual processor @ 1.00GHz";
const FAMILY: u32 = 6;
const MODEL: u32 = 60;

/// The register XCR0: a thread has the state of x87, SSE and AVX.
pub const STATE_COMPONENTS: u32 = 0b111;

/// Programs reserve so many bytes for `xsave`. That is enough even on a machine with AVX-512.
const STATE_SIZE: u32 = 2696;

/// A signal takes so many bytes of the stack. That too is enough with AVX-512.
pub const SIGNAL_FRAME_SIZE: u64 = 3584;

const EXTENDED: u32 = 0x8000_0000;
const HYPERVISOR: u32 = 0x4000_0000;
const HAS_HYPERVISOR: u32 = 1 << 31;

const EBX: usize = 1;
const ECX: usize = 2;
const EDX: usize = 3;

/// The features that one register of one leaf of `cpuid` reports, with their names in `/proc/cpuinfo`.
struct Features {
    leaf: u32,
    register: usize,
    bits: &'static [(u32, &'static str)],
}

#[rustfmt::skip]
const FEATURES: [Features; 5] = [
    Features { leaf: 1, register: EDX, bits: &[
        (0, "fpu"), (4, "tsc"), (8, "cx8"), (15, "cmov"), (19, "clflush"), (23, "mmx"), (24, "fxsr"), (25, "sse"), (26, "sse2"),
    ] },
    Features { leaf: 1, register: ECX, bits: &[
        (0, "pni"), (1, "pclmulqdq"), (9, "ssse3"), (12, "fma"), (13, "cx16"), (19, "sse4_1"), (20, "sse4_2"), (22, "movbe"),
        (23, "popcnt"), (25, "aes"), (26, "xsave"), (27, "osxsave"), (28, "avx"), (29, "f16c"),
    ] },
    Features { leaf: 7, register: EBX, bits: &[(3, "bmi1"), (5, "avx2"), (8, "bmi2")] },
    Features { leaf: EXTENDED + 1, register: ECX, bits: &[(0, "lahf_lm"), (5, "abm")] },
    Features { leaf: EXTENDED + 1, register: EDX, bits: &[(11, "syscall"), (20, "nx"), (29, "lm")] },
];

/// The 16 bytes of a text that begin at `start`.
fn words(text: &str, start: u32) -> [u32; 4] {
    let mut bytes = text.bytes().skip(start as usize);
    std::array::from_fn(|_| u32::from_le_bytes(std::array::from_fn(|_| bytes.next().unwrap_or(0))))
}

/// A cache with lines of 64 bytes. The kinds are 1 for data, 2 for code and 3 for both.
const fn cache(level: u32, kind: u32, ways: u32, kibibytes: u32) -> [u32; 4] {
    [(1 << 8) | (level << 5) | kind, ((ways - 1) << 22) | 0x3f, kibibytes * 16 / ways - 1, 0]
}

/// The registers EAX, EBX, ECX and EDX after `cpuid`.
pub fn cpuid(leaf: u32, subleaf: u32) -> [u32; 4] {
    let mut answer = match (leaf, subleaf) {
        (0, _) => {
            let [first, second, third, _] = words(VENDOR, 0);
            [0xd, first, third, second]
        }
        // One logical processor, and `clflush` for 64 bytes.
        (1, _) => [((MODEL >> 4) << 16) | (FAMILY << 8) | ((MODEL & 0xf) << 4), 0x0001_0800, HAS_HYPERVISOR, 0],
        // The codes for the caches of leaf 4. Without them, glibc would ask that leaf dozens of times in each process.
        (2, _) => [1, 0, 0x4d, 0x002c_307d],
        (4, 0) => cache(1, 1, 8, 32),
        (4, 1) => cache(1, 2, 8, 32),
        (4, 2) => cache(2, 3, 8, 2 << 10),
        (4, 3) => cache(3, 3, 16, 16 << 10),
        (7, 1..) => return [0; 4],
        // One thread in the core, and one core in the package.
        (0xb, 0 | 1) => [0, 1, ((subleaf + 1) << 8) | subleaf, 0],
        (0xd, 0) => [STATE_COMPONENTS, STATE_SIZE, STATE_SIZE, 0],
        // The size and the offset of the state of AVX.
        (0xd, 2) => [256, 576, 0, 0],
        // Programs try 256 leaves until they find a name that they know.
        (HYPERVISOR, _) => {
            let [first, second, third, _] = words("KVMKVMKVM", 0);
            [HYPERVISOR + 1, first, second, third]
        }
        (EXTENDED, _) => [EXTENDED + 8, 0, 0, 0],
        (0x8000_0002..=0x8000_0004, _) => words(NAME, 16 * (leaf - 0x8000_0002)),
        // The second cache once more.
        (0x8000_0006, _) => [0, 0, 0x0800_6040, 0],
        // Virtual addresses have 48 bits, and physical ones 40.
        (0x8000_0008, _) => [0x3028, 0, 0, 0],
        _ => [0; 4],
    };
    for features in FEATURES.iter().filter(|features| features.leaf == leaf) {
        answer[features.register] |= features.bits.iter().map(|(bit, _)| 1 << bit).sum::<u32>();
    }
    answer
}

/// The value of an entry of the auxiliary vector, if that describes the processor.
pub fn auxiliary_value(key: u64) -> Option<u64> {
    match key {
        libc::AT_HWCAP => Some(cpuid(1, 0)[EDX].into()),
        libc::AT_HWCAP2 => Some(0),
        libc::AT_MINSIGSTKSZ => Some(SIGNAL_FRAME_SIZE),
        _ => None,
    }
}

/// The contents of `/proc/cpuinfo`.
pub fn cpuinfo() -> String {
    let flags: Vec<_> = FEATURES.iter().flat_map(|features| features.bits).map(|(_, name)| *name).collect();
    format!(
        "processor\t: 0\nvendor_id\t: {VENDOR}\ncpu family\t: {FAMILY}\nmodel\t\t: {MODEL}\nmodel name\t: {NAME}\n\
         cpu MHz\t\t: 1000.000\nflags\t\t: {} hypervisor\n\n",
        flags.join(" ")
    )
}

/// Programs use the features that they are told of, and the machine runs those instructions itself.
pub fn check_machine() -> Result<(), Error> {
    check(|leaf| {
        let real = __cpuid_count(leaf, 0);
        [real.eax, real.ebx, real.ecx, real.edx]
    })
}

fn check(machine: impl Fn(u32) -> [u32; 4]) -> Result<(), Error> {
    let [last_basic_leaf, ..] = machine(0);
    let mut missing = Vec::new();
    for Features { leaf, register, bits } in FEATURES {
        let present = if leaf <= last_basic_leaf || leaf > EXTENDED { machine(leaf)[register] } else { 0 };
        missing.extend(bits.iter().filter(|(bit, _)| present & (1 << bit) == 0).map(|(_, name)| *name));
    }
    if missing.is_empty() {
        return Ok(());
    }
    Err(format!("its own lacks {}", missing.join(", "))).needing(
        "the processor that programs see in a run",
        "It needs x86-64-v3 with AES. Give a virtual machine the processor of its host, as with `-cpu host` of QEMU",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_features_are_named() {
        check(|leaf| cpuid(leaf, 0)).unwrap();
        let error = check(|leaf| if leaf == 0 { [4, 0, 0, 0] } else { cpuid(leaf, 0) }).unwrap_err();
        assert!(error.to_string().contains("(its own lacks bmi1, avx2, bmi2)"), "{error}");
    }
}
