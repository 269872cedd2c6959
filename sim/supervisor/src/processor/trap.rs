//! The instructions that the tracer imitates.
//!
//! A *trap* is such an instruction with [`INVALID`] as the first byte of its opcode. It raises SIGILL, and its other bytes still
//! tell what it was. So the tracer needs no list of traps, and they work in a child and in a copy of the code too.

/// This was `push cs`, which programs with 64 bits do not have.
pub const INVALID: u8 = 0x0e;

/// The first byte of `pause`, and that of the other opcodes.
pub const REPEAT: u8 = 0xf3;
pub const ESCAPE: u8 = 0x0f;

const OPERAND_SIZE: u8 = 0x66;

/// Registers have their numbers of the encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trap {
    Cpuid,
    Xgetbv,
    /// `rdrand` or `rdseed`.
    Random {
        register: usize,
        bits: u32,
    },
    Rdpid {
        register: usize,
    },
    Pause,
}

impl Trap {
    /// Reads a trap, or the instruction for which it stands, and its length. The decoder library would cost each run the time to
    /// build its tables.
    pub fn decode(code: &[u8]) -> Option<(Self, usize)> {
        if let [REPEAT | INVALID, 0x90, ..] = code {
            return Some((Self::Pause, 2));
        }
        let (prefix, rest) = match code {
            [prefix @ (OPERAND_SIZE | REPEAT), rest @ ..] => (Some(*prefix), rest),
            _ => (None, code),
        };
        let (rex, rest) = match rest {
            [rex @ 0x40..=0x4f, rest @ ..] => (*rex, rest),
            _ => (0, rest),
        };
        let (trap, len) = match rest {
            [ESCAPE | INVALID, 0xa2, ..] => (Self::Cpuid, 2),
            [ESCAPE | INVALID, 0x01, 0xd0, ..] => (Self::Xgetbv, 3),
            [ESCAPE | INVALID, 0xc7, operand @ 0xf0..=0xff, ..] => {
                let register = usize::from(((rex & 1) << 3) | (operand & 7));
                let trap = match prefix {
                    Some(REPEAT) if *operand < 0xf8 => return None,
                    Some(REPEAT) => Self::Rdpid { register },
                    _ if rex & 8 != 0 => Self::Random { register, bits: 64 },
                    Some(_) => Self::Random { register, bits: 16 },
                    None => Self::Random { register, bits: 32 },
                };
                (trap, 3)
            }
            _ => return None,
        };
        Some((trap, code.len() - rest.len() + len))
    }
}
