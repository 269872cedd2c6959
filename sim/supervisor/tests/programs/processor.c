// Prints all that a program can learn about the processor, and then its random numbers.
#define _GNU_SOURCE
#include <cpuid.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <unistd.h>

static char stack[1 << 16] __attribute__((aligned(64)));

static void handler(int number, siginfo_t *signal, void *context) {
    printf("signal %d %d, frame %td\n", number, signal->si_signo, stack + sizeof stack - (char *)context);
}

static void ask_in_generated_code(void) {
    // push rbx; pushf; popf; mov eax, 7; xor ecx, ecx; cpuid; mov eax, ebx; pop rbx; ret
    const uint8_t ask[] = {0x53, 0x9c, 0x9d, 0xb8, 7, 0, 0, 0, 0x31, 0xc9, 0x0f, 0xa2, 0x89, 0xd8, 0x5b, 0xc3};
    uint8_t *code = mmap(0, 4096, PROT_READ | PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    // Like the JVM, it runs other code there first.
    *code = 0xc3;
    ((void (*)(void))code)();
    memcpy(code, ask, sizeof ask);
    printf("generated %x\n", ((unsigned (*)(void))code)());
    munmap(code, 4096);
}

int main(void) {
    unsigned a, b, c, d;
    __cpuid_count(7, 0, a, b, c, d);
    printf("cpuid %x %x %x %x\n", a, b, c, d);
    __asm__ volatile("xgetbv" : "=a"(a), "=d"(d) : "c"(0));
    printf("xgetbv %x\n", a);
    ask_in_generated_code();
    printf("glibc %ld %ld\n", sysconf(_SC_LEVEL1_DCACHE_SIZE), sysconf(_SC_LEVEL3_CACHE_SIZE));
    printf("vector %lu %lu\n", getauxval(AT_HWCAP2), getauxval(AT_MINSIGSTKSZ));
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, 0);
    sigaction(SIGUSR1, &(struct sigaction){.sa_sigaction = handler, .sa_flags = SA_SIGINFO | SA_ONSTACK}, 0);
    raise(SIGUSR1);
    // These are the bytes of `cpuid` and `pause`.
    __asm__ volatile("mov $0x90f3a20f, %0" : "=r"(a));
    printf("constant %x\n", a);

    uint64_t processor = -1, small = -1, medium = -1, large;
    _Bool is_valid;
    __asm__ volatile("rdpid %0; rdrand %w1; rdseed %k2" : "+r"(processor), "+r"(small), "+r"(medium));
    __asm__ volatile("clc; rdrand %%r9; mov %%r9, %0" : "=r"(large), "=@ccc"(is_valid) : : "r9");
    printf("rdpid %lu, upper bits %lx %lx, valid %d\n", processor, small >> 16, medium >> 32, is_valid);
    printf("random %lx %lx %lx\n", small, medium, large);
}
