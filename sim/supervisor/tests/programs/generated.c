// Generates small programs of system calls, runs each in a process of its own, and prints one line with all its results.
//
//     generated linux|catching|supervised FIRST END
//
// `catching` is `linux` with a handler for SIGCHLD, so that the kernel queues this signal as it does for a traced process.
//
// A program has eight slots for descriptors. Its steps create, copy, close and use files, pipes, sockets, timers, epolls, signals and
// semaphores. Some steps run in a child. One thread at a time may wait in a call while further steps go on.
//
// No result depends on timing. A step reads only what is ready, timers expire at once or never, and after each step the waiting thread
// has either ended or fallen asleep again.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/sem.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SLOTS = 8, STEPS = 40, FIRST_FD = 20 };
enum Kind { CLOSED, REGULAR, PIPE, UNIX_STREAM, UNIX_DATAGRAM, TCP, UDP, COUNTER, TIMER, EPOLL, SIGNALS, KINDS };

static uint64_t state;
static int is_supervised, is_child, semaphores;
// A program has only some kinds, so that its steps meet.
static enum Kind kinds[SLOTS], favourites[3];

static struct {
  pthread_t thread;
  int is_running, slot, flags;
  struct sembuf operation;
  atomic_int id, is_done;
  long result;
  char bytes[16];
} waiter;

static unsigned below(unsigned bound) {
  state = state * 6364136223846793005u + 1442695040888963407u;
  return (state >> 33) % bound;
}

static int fd(int slot) { return FIRST_FD + slot; }

// Prints the words of a step, and the result of its call.
static long tell(long result, const char *format, ...) {
  int error = errno;
  va_list arguments;
  va_start(arguments, format);
  vprintf(format, arguments);
  va_end(arguments);
  if (result < 0) printf("=%s; ", strerrorname_np(error));
  else printf("=%ld; ", result);
  return result;
}

static void place(int slot, int new, enum Kind kind) {
  if (new < 0 || dup2(new, fd(slot)) < 0 || close(new) < 0) abort();
  kinds[slot] = kind;
}

static void connect_pair(int type, int ends[2]) {
  struct sockaddr_in names[2];
  for (int end = 0; end < 2; end++) {
    names[end] = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    ends[end] = socket(AF_INET, type, 0);
    if (end == 1 && type == SOCK_STREAM) break;
    if (bind(ends[end], (void *)&names[end], sizeof names[end])) abort();
    getsockname(ends[end], (void *)&names[end], &(socklen_t){sizeof names[end]});
  }
  if (type == SOCK_DGRAM) {
    if (connect(ends[0], (void *)&names[1], sizeof names[1]) || connect(ends[1], (void *)&names[0], sizeof names[0])) abort();
    return;
  }
  int listener = ends[0];
  if (listen(listener, 1) || connect(ends[1], (void *)&names[0], sizeof names[0])) abort();
  ends[0] = accept(listener, NULL, NULL);
  close(listener);
  for (int end = 0; end < 2; end++) setsockopt(ends[end], IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}

static sigset_t used_signals(void) {
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGUSR1);
  sigaddset(&set, SIGPIPE);
  sigaddset(&set, SIGIO);
  sigaddset(&set, SIGRTMIN);
  return set;
}

static void create(int slot) {
  enum Kind kind = favourites[below(3)];
  int ends[2] = {-1, -1}, other = (slot + 1 + below(SLOTS - 1)) % SLOTS;
  sigset_t set = used_signals();
  switch (kind) {
    case REGULAR: ends[0] = open("file", O_RDWR | O_CREAT | (below(3) ? 0 : O_APPEND) | (below(5) ? 0 : O_TRUNC), 0600); break;
    case PIPE: if (pipe(ends)) abort(); break;
    case UNIX_STREAM: socketpair(AF_UNIX, SOCK_STREAM, 0, ends); break;
    case UNIX_DATAGRAM: socketpair(AF_UNIX, SOCK_DGRAM, 0, ends); break;
    case TCP: connect_pair(SOCK_STREAM, ends); break;
    case UDP: connect_pair(SOCK_DGRAM, ends); break;
    case COUNTER: ends[0] = eventfd(0, below(2) ? EFD_SEMAPHORE : 0); break;
    case TIMER: ends[0] = timerfd_create(CLOCK_MONOTONIC, 0); break;
    case EPOLL: ends[0] = epoll_create1(0); break;
    default: ends[0] = signalfd(-1, &set, 0);
  }
  static const char *names[] = {"", "file", "pipe", "unix", "unix-datagram", "tcp", "udp", "eventfd", "timerfd", "epoll", "signalfd"};
  place(slot, ends[0], kind);
  printf("%s %d", names[kind], slot);
  if (ends[1] >= 0) place(other, ends[1], kind), printf(" %d", other);
  printf("; ");
}

static int is_socket(int slot) { return kinds[slot] >= UNIX_STREAM && kinds[slot] <= UDP; }

static short events_of(int slot) {
  struct pollfd entry = {.fd = fd(slot), .events = POLLIN | POLLOUT | POLLPRI | POLLRDHUP};
  poll(&entry, 1, 0);
  return entry.revents;
}

static void show(const char *bytes, long count) {
  for (long at = 0; at < count && at < 12; at++) printf("%02x", (unsigned char)bytes[at]);
  if (count > 0) printf("; ");
}

static void receive(int slot) {
  // Linux itself logs it as a bug of the program if a read takes the bytes at which another thread peeks.
  if (kinds[slot] == TCP && waiter.is_running && waiter.flags == (MSG_WAITALL | MSG_PEEK)) return;
  char bytes[sizeof(struct signalfd_siginfo)] = {0};
  size_t len = kinds[slot] == SIGNALS ? sizeof bytes : 1 + below(12);
  static const int choices[] = {0, 0, 0, MSG_PEEK, MSG_TRUNC, MSG_WAITALL};
  int flags = choices[below(6)], way = below(3);
  struct iovec parts[] = {{bytes, len / 2}, {bytes + len / 2, len - len / 2}};
  long count;
  if (is_socket(slot) && way == 0) count = recvmsg(fd(slot), &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, flags | MSG_DONTWAIT);
  else if (is_socket(slot)) count = recv(fd(slot), bytes, len, flags | MSG_DONTWAIT);
  else if (!(events_of(slot) & (POLLIN | POLLHUP | POLLNVAL))) return;
  else count = way == 0 && kinds[slot] <= PIPE ? readv(fd(slot), parts, 2) : read(fd(slot), bytes, len);
  show(bytes, tell(count, "read %d %zu %x", slot, len, is_socket(slot) ? flags : 0));
}

static void transmit(int slot) {
  char bytes[12] = {1 + below(9)};
  size_t len = kinds[slot] == COUNTER ? 8 : below(12);
  for (size_t at = 1; at < len && kinds[slot] != COUNTER; at++) bytes[at] = below(100);
  int flags = MSG_DONTWAIT | (below(2) ? MSG_NOSIGNAL : 0), way = below(3);
  struct iovec parts[] = {{bytes, len / 2}, {bytes + len / 2, len - len / 2}};
  long count;
  if (is_socket(slot) && way == 0) count = sendmsg(fd(slot), &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, flags);
  else if (is_socket(slot)) count = send(fd(slot), bytes, len, flags);
  else if (way == 0 && kinds[slot] == REGULAR) count = pwrite(fd(slot), bytes, len, below(30));
  else count = write(fd(slot), bytes, len);
  tell(count, "write %d %zu %x", slot, len, is_socket(slot) ? flags : 0);
}

static int by_data(const void *one, const void *other) {
  return (int)((const struct epoll_event *)one)->data.u64 - (int)((const struct epoll_event *)other)->data.u64;
}

static void use_epoll(int slot, int other) {
  struct epoll_event events[16];
  static const uint32_t interests[] = {EPOLLIN, EPOLLIN | EPOLLOUT, EPOLLIN | EPOLLRDHUP}, modes[] = {0, EPOLLET, EPOLLONESHOT};
  static const int changes[] = {EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLL_CTL_DEL};
  if (below(2)) {
    int change = changes[below(5)];
    uint32_t interest = interests[below(3)];
    events[0] = (struct epoll_event){.events = interest | modes[below(3)], .data.u64 = other};
    tell(epoll_ctl(fd(slot), change, fd(other), events), "epoll_ctl %d %d %d %x", slot, change, other, events[0].events);
    return;
  }
  long count = tell(epoll_wait(fd(slot), events, 16, 0), "epoll_wait %d", slot);
  if (count > 0) qsort(events, count, sizeof *events, by_data);
  for (long at = 0; at < count; at++) printf("%d:%x; ", (int)events[at].data.u64, events[at].events);
}

static void pause_briefly(void) { usleep(is_supervised ? 100000 : 20); }

static void use_timer(int slot) {
  struct itimerspec time = {0};
  switch (below(4)) {
    case 0: tell(timerfd_gettime(fd(slot), &time), "timerfd_gettime %d", slot); printf("%d; ", time.it_value.tv_sec > 0); return;
    case 1: time.it_value.tv_sec = below(2) * 10000; tell(timerfd_settime(fd(slot), 0, &time, NULL), "timerfd_settime %d %ld", slot, time.it_value.tv_sec); return;
    default:
      // That date has long passed.
      time.it_value.tv_nsec = 1;
      tell(timerfd_settime(fd(slot), TFD_TIMER_ABSTIME, &time, NULL), "expire %d", slot);
      pause_briefly();
  }
}

static void use_file(int slot) {
  struct stat status = {0};
  int number = below(40);
  static const int locks[] = {LOCK_SH, LOCK_EX, LOCK_UN};
  switch (below(4)) {
    case 0: tell(lseek(fd(slot), number - 5, number % 3), "lseek %d %d", slot, number); break;
    case 1: tell(ftruncate(fd(slot), number), "ftruncate %d %d", slot, number); break;
    case 2: tell(flock(fd(slot), locks[number % 3] | LOCK_NB), "flock %d %d", slot, number % 3); break;
    default: tell(fstat(fd(slot), &status) ? -1 : status.st_size, "size %d", slot);
  }
}

static void use_socket(int slot) {
  int number = 0;
  switch (below(3)) {
    // Bytes that arrive after SHUT_RD are dropped, which the manual names as a limit.
    case 0: number = kinds[slot] == TCP ? SHUT_WR : below(3); tell(shutdown(fd(slot), number), "shutdown %d %d", slot, number); break;
    case 1: tell(ioctl(fd(slot), FIONREAD, &number) ? -1 : number, "unread %d", slot); break;
    default: getsockopt(fd(slot), SOL_SOCKET, SO_ERROR, &number, &(socklen_t){sizeof number}); tell(number, "error %d", slot);
  }
}

static void use_signals(void) {
  sigset_t set = used_signals();
  siginfo_t info = {0};
  switch (below(3)) {
    case 0: tell(kill(getpid(), SIGUSR1), "kill"); break;
    case 1: tell(sigqueue(getpid(), SIGRTMIN, (union sigval){.sival_int = below(9)}), "sigqueue"); break;
    default: if (tell(sigtimedwait(&set, &info, &(struct timespec){0}), "sigtimedwait") == SIGRTMIN) printf("%d; ", info.si_int);
  }
}

static struct sembuf draw_operation(int flags) {
  unsigned short number = below(2);
  return (struct sembuf){number, (short)below(3) - 1, flags};
}

static void use_semaphores(void) {
  static const int queries[] = {GETVAL, GETNCNT, GETZCNT};
  struct sembuf operations[2] = {draw_operation(IPC_NOWAIT)};
  operations[1] = draw_operation(IPC_NOWAIT);
  int count = 1 + below(2), query = queries[below(3)];
  if (below(3) == 0) {
    tell(semctl(semaphores, count - 1, query), "semctl %d %d", count - 1, query);
    return;
  }
  // A waiter must not miss the value between two calls.
  for (int at = 0; at < count; at++) tell(semop(semaphores, &operations[at], 1), "semop %d %d", operations[at].sem_num, operations[at].sem_op);
}

static void *wait_in_call(void *unused) {
  int slot = waiter.slot, is_plain = slot >= 0 && !is_socket(slot);
  waiter.id = gettid();
  long result = slot < 0 ? semop(semaphores, &waiter.operation, 1) : is_plain ? read(fd(slot), waiter.bytes, 8) : recv(fd(slot), waiter.bytes, 8, waiter.flags);
  waiter.result = result < 0 ? -errno : result;
  waiter.is_done = 1;
  return unused;
}

static int is_asleep(int thread) {
  char text[200] = {0};
  snprintf(text, sizeof text, "/proc/self/task/%d/stat", thread);
  int file = open(text, O_RDONLY);
  long count = read(file, text, sizeof text - 1);
  close(file);
  return count > 0 && strstr(text, ") S ");
}

// Lets the waiting thread do all that it can.
static void settle(void) {
  if (!waiter.is_running || is_child) return;
  do pause_briefly();
  while (!is_supervised && !waiter.is_done && !(waiter.id && is_asleep(waiter.id)));
  if (!waiter.is_done) return;
  pthread_join(waiter.thread, NULL);
  waiter.is_running = 0;
  errno = -waiter.result;
  show(waiter.bytes, tell(waiter.result, "woken"));
}

static void start_waiter(int slot) {
  // A thread that waits for signals would race with the one that takes them.
  if (waiter.is_running || is_child || kinds[slot] == SIGNALS) return;
  static const int choices[] = {0, 0, MSG_WAITALL, MSG_PEEK, MSG_WAITALL | MSG_PEEK};
  waiter.slot = below(4) ? slot : -1;
  waiter.flags = choices[below(5)];
  waiter.operation = draw_operation(0);
  waiter.id = waiter.is_done = 0;
  memset(waiter.bytes, 0, sizeof waiter.bytes);
  waiter.is_running = !pthread_create(&waiter.thread, NULL, wait_in_call, NULL);
  if (waiter.slot < 0) printf("wait in semop %d %d; ", waiter.operation.sem_num, waiter.operation.sem_op);
  else printf("wait in read %d %x; ", slot, is_socket(slot) ? waiter.flags : 0);
}

static void step(void);

static void step_in_child(void) {
  // The child would race with the waiting thread.
  if (waiter.is_running || is_child) return;
  fflush(stdout);
  if (!fork()) {
    is_child = 1;
    printf("child { ");
    for (int count = 1 + below(4); count > 0; count--) step();
    printf("} ");
    fflush(stdout);
    _exit(0);
  }
  state++;
  waitid(P_ALL, 0, NULL, WEXITED);
}

static void step(void) {
  int slot = below(SLOTS), other = below(SLOTS);
  for (int tries = 0; tries < 8 && !kinds[slot]; tries++) slot = below(SLOTS);
  for (int tries = 0; tries < 8 && !kinds[other]; tries++) other = below(SLOTS);
  int target = below(SLOTS);
  switch (below(20)) {
    case 0: create(target); break;
    case 1: if (tell(dup2(fd(slot), fd(target)) < 0 ? -1 : 0, "dup2 %d %d", slot, target) == 0) kinds[target] = kinds[slot]; break;
    case 2: tell(close(fd(slot)), "close %d", slot); kinds[slot] = CLOSED; break;
    case 3: case 4: case 5: transmit(slot); break;
    case 6: case 7: case 8: receive(slot); break;
    case 9: case 10: printf("poll %d=%x; ", slot, events_of(slot)); break;
    case 11: use_signals(); break;
    case 12: use_semaphores(); break;
    case 13: case 14: start_waiter(slot); break;
    case 15: step_in_child(); break;
    default:
      if (kinds[slot] == EPOLL) use_epoll(slot, other);
      else if (is_socket(slot)) use_socket(slot);
      else if (kinds[slot] == TIMER || below(8) == 0) use_timer(slot);
      else if (kinds[slot] == REGULAR) use_file(slot);
      else transmit(slot);
  }
  settle();
}

static void play(long seed) {
  state = seed * 0x9e3779b97f4a7c15u;
  for (int at = 0; at < 3; at++) favourites[at] = 1 + below(KINDS - 1);
  if (below(2)) favourites[2] = EPOLL;
  printf("%ld: ", seed);
  for (int slot = 0; slot < 4; slot++) create(2 * slot);
  for (int count = 0; count < STEPS; count++) step();
  printf("\n");
}

static void do_nothing(int signal) { (void)signal; }

int main(int count, char **words) {
  if (count != 4) return 2;
  is_supervised = !strcmp(words[1], "supervised");
  if (!strcmp(words[1], "catching")) signal(SIGCHLD, do_nothing);
  sigset_t set = used_signals();
  sigprocmask(SIG_BLOCK, &set, NULL);
  for (long seed = atol(words[2]); seed < atol(words[3]); seed++) {
    int status;
    semaphores = semget(IPC_PRIVATE, 2, 0600);
    if (!fork()) {
      play(seed);
      fflush(stdout);
      _exit(0);
    }
    wait(&status);
    semctl(semaphores, 0, IPC_RMID);
    unlink("file");
    if (status) return 1;
  }
}
