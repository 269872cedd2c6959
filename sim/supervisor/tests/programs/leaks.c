// Prints values that the kernel takes from its own clocks and counters. Under the supervisor, each run must print the same.
#include <linux/sockios.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static void child(void) {
    sigset_t ended;
    sigemptyset(&ended);
    sigaddset(&ended, SIGCHLD);
    sigprocmask(SIG_BLOCK, &ended, NULL);
    clock_t before = clock();
    if (fork() == 0) {
        while (clock() < CLOCKS_PER_SEC / 50) {
            for (volatile int step = 0; step < 20000; step++) {}
        }
        _exit(0);
    }
    siginfo_t signal;
    struct rusage usage;
    sigwaitinfo(&ended, &signal);
    wait4(-1, NULL, 0, &usage);
    printf("child: %ld ticks, %ld us\n", (long)signal.si_utime, (long)usage.ru_utime.tv_usec);
    printf("the parent has %s\n", clock() - before < CLOCKS_PER_SEC / 100 ? "waited" : "worked");
}

static void *datagram(void *unused) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int file = socket(AF_INET, SOCK_DGRAM, 0);
    struct timeval stamp = {0};
    uint64_t cookie = 0;
    socklen_t length = sizeof cookie;
    char byte = 0;
    bind(file, (struct sockaddr *)&address, sizeof address);
    sendto(file, &byte, 1, 0, (struct sockaddr *)&address, sizeof address);
    recv(file, &byte, 1, 0);
    ioctl(file, SIOCGSTAMP, &stamp);
    getsockopt(file, SOL_SOCKET, SO_COOKIE, &cookie, &length);
    printf("stamp %ld.%06ld, cookie %lu\n", (long)stamp.tv_sec, (long)stamp.tv_usec, (unsigned long)cookie);
    close(file);
    return unused;
}

int main(void) {
    pthread_t last;
    child();
    pthread_create(&last, NULL, datagram, NULL);
    pthread_exit(NULL);
}
