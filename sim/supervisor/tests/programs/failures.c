// Fails in the way that its argument names. The tests find the line of each failure by its comment.
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static pthread_mutex_t first = PTHREAD_MUTEX_INITIALIZER, second = PTHREAD_MUTEX_INITIALIZER;
static int *volatile nowhere;

static void *backwards(void *unused) {
    pthread_mutex_lock(&second);
    sleep(1);
    pthread_mutex_lock(&first); // deadlock
    return unused;
}

static int forwards(void) {
    pthread_t other;
    pthread_mutex_lock(&first);
    pthread_create(&other, NULL, backwards, NULL);
    sleep(1);
    pthread_mutex_lock(&second); // deadlock
    return 0;
}

static int save(void) {
    int file = open("db/value", O_WRONLY | O_CREAT, 0600), folder = open("db", O_RDONLY);
    fsync(folder);
    ssize_t written = write(file, "saved\n", 6); // unsynced
    close(file);
    close(folder);
    puts("saved");
    return written != 6;
}

static int store(void) {
    *nowhere = 1; // crash
    return 0;
}

int main(int count, char **words) {
    const char *mode = words[count - 1];
    return !strcmp(mode, "crash") ? store() : !strcmp(mode, "deadlock") ? forwards() : save();
}
