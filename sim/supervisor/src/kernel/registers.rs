//! The registers of a thread.

pub use nix::libc::user_regs_struct as Registers;

/// By its number in the encoding of instructions, which is below 16.
pub fn general_register(registers: &mut Registers, number: usize) -> &mut u64 {
    let Registers { rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15, .. } = registers;
    let all = [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15];
    all.into_iter().nth(number).expect("there are 16 registers")
}
