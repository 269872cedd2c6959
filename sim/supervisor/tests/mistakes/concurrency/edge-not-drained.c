// Reads one request for each edge-triggered event. Two requests can share an event: see epoll(7).
// Symptom: hang
#include "race.h"
#include <sys/epoll.h>
#include <sys/socket.h>

static int sockets[2];

static void client(void) {
    MUST(write(sockets[1], "a", 1));
    usleep(1000);
    MUST(write(sockets[1], "b", 1));
}

static void server(void) {
    int poller = MUST(epoll_create1(0));
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    MUST(epoll_ctl(poller, EPOLL_CTL_ADD, sockets[0], &event));
    for (int served = 0; served < 2;) {
        MUST(epoll_wait(poller, &event, 1, -1));
        for (char request = 0; read(sockets[0], &request, 1) == 1;) {
            served++;
            if (wrong) break;
        }
    }
}

static void work(void) {
    MUST(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets));
    in_threads(server, client);
}
