// Prints what timers, signals, locks and batches of messages do. The supervisor and the real kernel must lead to the
// same lines, so no line depends on how fast the machine is.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <netinet/in.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <sys/wait.h>
#include <unistd.h>

#define SHOW(expression) show(#expression, (expression))

static const struct timespec SHORT = {0, 2000000};

static void show(const char *expression, long result) {
    printf("%s = %ld %s\n", expression, result, result == -1 ? strerror(errno) : "");
}

static int exit_code_of_child(void) {
    int status;
    wait(&status);
    return WEXITSTATUS(status);
}

static void post(union sigval semaphore) { sem_post(semaphore.sival_ptr); }

static void timers_and_signals(void) {
    sigset_t set;
    siginfo_t info;
    timer_t timer;
    sigemptyset(&set);
    sigaddset(&set, SIGRTMIN);
    sigprocmask(SIG_BLOCK, &set, NULL);
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN, .sigev_value.sival_int = 7};
    struct itimerspec times = {SHORT, SHORT};
    SHOW(timer_create(99, &event, &timer));
    SHOW(timer_create(CLOCK_MONOTONIC, &event, &timer));
    SHOW(timer_settime(timer, 0, &times, NULL));
    usleep(11000);
    SHOW(sigwaitinfo(&set, &info));
    SHOW(info.si_code);
    SHOW(info.si_int);
    SHOW(timer_getoverrun(timer) >= 4);
    SHOW(sigwaitinfo(&set, &info));
    SHOW(timer_gettime(timer, &times));
    SHOW(times.it_interval.tv_nsec);
    SHOW(timer_delete(timer));
    SHOW(timer_gettime(timer, &times));
    sigtimedwait(&set, &info, &SHORT);
    SHOW(sigtimedwait(&set, &info, &SHORT));

    SHOW(sigqueue(getpid(), SIGRTMIN, (union sigval){8}));
    SHOW(pthread_sigqueue(pthread_self(), SIGRTMIN, (union sigval){9}));
    SHOW(sigwaitinfo(&set, &info) + info.si_int);
    SHOW(sigwaitinfo(&set, &info) + info.si_int);

    static sem_t fired;
    sem_init(&fired, 0, 0);
    event = (struct sigevent){.sigev_notify = SIGEV_THREAD, .sigev_notify_function = post};
    event.sigev_value.sival_ptr = &fired;
    times = (struct itimerspec){.it_value = {1, 0}};
    SHOW(timer_create(CLOCK_REALTIME, &event, &timer));
    SHOW(timer_settime(timer, TIMER_ABSTIME, &times, NULL));
    SHOW(sem_wait(&fired));
}

static volatile sig_atomic_t caught;

static void note(int number) { caught = number; }

static int work_until_signal(void) {
    while (!caught) {
        syscall(SYS_getppid);
    }
    int number = caught;
    caught = 0;
    return number;
}

static void clocks(void) {
    timer_t timer;
    const struct itimerval soon = {.it_value = {0, 100}};
    signal(SIGPROF, note);
    signal(SIGVTALRM, note);
    signal(SIGALRM, note);
    SHOW(setitimer(ITIMER_PROF, &soon, NULL));
    SHOW(work_until_signal());
    SHOW(setitimer(ITIMER_VIRTUAL, &soon, NULL));
    while (!caught) {
    }
    SHOW(work_until_signal());
    SHOW(timer_create(CLOCK_THREAD_CPUTIME_ID, NULL, &timer));
    SHOW(timer_settime(timer, 0, &(struct itimerspec){.it_value = {0, 100000}}, NULL));
    SHOW(work_until_signal());
    struct timex status = {0};
    SHOW(syscall(SYS_adjtimex, &status) >= 0);
    SHOW(time(NULL) - status.time.tv_sec < 60);
    SHOW(status.tolerance);
    SHOW(clock_adjtime(CLOCK_MONOTONIC, &status));
}

static int words[2];
static pthread_mutex_t mutex;

static void *await_word(void *unused) {
    syscall(SYS_futex, &words[1], FUTEX_WAIT_PRIVATE, 0, NULL);
    return unused;
}

static void *increment(void *unused) {
    pthread_mutex_lock(&mutex);
    int before = words[0];
    nanosleep(&SHORT, NULL);
    words[0] = before + 1;
    pthread_mutex_unlock(&mutex);
    return unused;
}

static void futexes(void) {
    pthread_t threads[3];
    pthread_create(threads, NULL, await_word, NULL);
    nanosleep(&SHORT, NULL);
    int wakes_nobody = FUTEX_OP(FUTEX_OP_ADD, -5, FUTEX_OP_CMP_GT, 0);
    SHOW(syscall(SYS_futex, words, FUTEX_WAKE_OP_PRIVATE, 1, 1, &words[1], wakes_nobody));
    syscall(SYS_futex, words, FUTEX_WAKE_OP_PRIVATE, 1, 1, &words[1], FUTEX_OP(FUTEX_OP_XOR, 3, FUTEX_OP_CMP_EQ, -5));
    SHOW(pthread_join(threads[0], NULL));
    SHOW(words[1]);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setprotocol(&attributes, PTHREAD_PRIO_INHERIT);
    SHOW(pthread_mutex_init(&mutex, &attributes));
    for (int i = 0; i < 3; i++) {
        pthread_create(&threads[i], NULL, increment, NULL);
    }
    for (int i = 0; i < 3; i++) {
        pthread_join(threads[i], NULL);
    }
    SHOW(words[0]);
}

// Three processes each lock a byte, wait for the others, and then want the next byte. Exactly one must be refused.
static void deadlock(void) {
    int file = open("lock", O_RDWR | O_CREAT, 0600), barrier = semget(IPC_PRIVATE, 1, 0600);
    SHOW(semctl(barrier, 0, SETVAL, 3));
    SHOW(semop(barrier, &(struct sembuf){0, -4, IPC_NOWAIT}, 1));
    SHOW(semtimedop(barrier, &(struct sembuf){0, -4, 0}, 1, &SHORT));
    for (int i = 0; i < 3; i++) {
        if (fork() == 0) {
            fcntl(file, F_SETLKW, &(struct flock){.l_type = F_WRLCK, .l_start = i, .l_len = 1});
            syscall(SYS_semop, barrier, &(struct sembuf){0, -1, 0}, 1);
            syscall(SYS_semop, barrier, &(struct sembuf){0, 0, 0}, 1);
            struct flock next = {.l_type = F_WRLCK, .l_start = (i + 1) % 3, .l_len = 1};
            _exit(fcntl(file, F_SETLKW, &next) ? errno : 0);
        }
    }
    SHOW(exit_code_of_child() + exit_code_of_child() + exit_code_of_child());
    SHOW(semctl(barrier, 0, IPC_RMID));
}

static void queues(void) {
    int queue = msgget(IPC_PRIVATE, 0600);
    long message[2] = {1, 0};
    SHOW(msgrcv(queue, message, 8, 0, IPC_NOWAIT));
    if (fork() == 0) {
        _exit((int)msgrcv(queue, message, 8, 0, 0));
    }
    nanosleep(&SHORT, NULL);
    SHOW(msgsnd(queue, message, 5, 0));
    SHOW(exit_code_of_child());
    SHOW(msgctl(queue, IPC_RMID, NULL));
}

static void batches(int sender, int receiver) {
    char text[] = "abcdef";
    struct iovec parts[] = {{text, 1}, {text + 1, 2}, {text + 3, 3}};
    struct mmsghdr messages[3];
    for (int i = 0; i < 3; i++) {
        messages[i] = (struct mmsghdr){.msg_hdr = {.msg_iov = &parts[i], .msg_iovlen = 1}};
    }
    SHOW(recvmmsg(receiver, messages, 3, MSG_DONTWAIT, NULL));
    SHOW(sendmmsg(sender, messages + 1, 2, 0));
    if (fork() == 0) {
        nanosleep(&SHORT, NULL);
        _exit(sendmmsg(sender, messages, 2, 0));
    }
    SHOW(recvmmsg(receiver, messages, 3, 0, NULL));
    SHOW(messages[2].msg_len);
    puts(text);
    SHOW(recvmmsg(receiver, messages, 3, MSG_WAITFORONE, NULL));
    SHOW(exit_code_of_child());
}

static void sockets(void) {
    int ends[2], own = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    SHOW(bind(own, &address, size) || getsockname(own, &address, &size) || connect(own, &address, size));
    batches(own, own);
    SHOW(socketpair(AF_UNIX, SOCK_DGRAM, 0, ends));
    batches(ends[0], ends[1]);
    SHOW(syscall(SYS_epoll_pwait2, epoll_create1(0), &(struct epoll_event){0}, 1, &SHORT, NULL, 8));
}

static void policies(void) {
    int attributes[12];
    struct sched_param parameters = {0};
    SHOW(setpriority(PRIO_PROCESS, 0, 30));
    SHOW(getpriority(PRIO_PROCESS, 0));
    SHOW(sched_setscheduler(0, SCHED_FIFO, &parameters));
    SHOW(sched_setscheduler(0, SCHED_BATCH, &parameters));
    SHOW(syscall(SYS_sched_getattr, 0, attributes, sizeof attributes, 0));
    printf("%d %d %d\n", attributes[0], attributes[1], attributes[4]);
    attributes[1] = SCHED_OTHER;
    SHOW(syscall(SYS_sched_setattr, 0, attributes, 0));
    SHOW(sched_getscheduler(0));
    SHOW(sched_getparam(0, &parameters) || sched_setparam(0, &parameters));
    SHOW(sched_rr_get_interval(0, &(struct timespec){0}));
    SHOW(syscall(SYS_ioprio_set, 1, 0, 2 << 13 | 7));
    SHOW(syscall(SYS_ioprio_get, 1, 0));
    SHOW(mlock2(attributes, 1, MLOCK_ONFAULT));
}

int main(void) {
    timers_and_signals();
    clocks();
    futexes();
    deadlock();
    queues();
    sockets();
    if (fork() == 0) {
        _exit((int)syscall(SYS_execveat, AT_FDCWD, "/bin/false", (char *[]){"false", NULL}, environ, 0));
    }
    SHOW(exit_code_of_child());
    policies();
}
