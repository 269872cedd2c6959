// The frame of a program for `sim crash`. It stores the records 1 to COMMITS in the directory db, and prints the number
// of each one that it takes for durable. With the second argument `check`, it reads these lines and judges the files.
#pragma once
#include "../mistake.h"

// Each program defines these two. The check gets the highest number that was printed, or 0.
static void work(void);
static void check(int acknowledged);

enum { COMMITS = 16, SIZE = 4096, WORDS = SIZE / sizeof(int) };

// A record is a page filled with its number, so damage shows as it would by a checksum. The next call reuses the page.
static inline const void *record(int number) {
    static _Alignas(SIZE) int page[WORDS];
    for (int word = 0; word < WORDS; word++) page[word] = number;
    return page;
}

// The number of the record in a slot of a file, or 0 if the file or the record is missing or damaged.
static inline int load(const char *name, int slot) {
    int page[WORDS] = {0};
    int file = open(name, O_RDONLY);
    if (file < 0 && errno == ENOENT) return 0;
    long done = 0;
    for (long size = 1; size > 0 && done < SIZE; done += size)
        size = MUST(pread(file, (char *)page + done, SIZE - done, slot * SIZE + done));
    close(file);
    return done == SIZE && memcmp(page, record(page[0]), SIZE) == 0 ? page[0] : 0;
}

static inline void write_at(int file, const void *bytes, long size, long offset) {
    for (long done = 0; done < size;) done += MUST(pwrite(file, (const char *)bytes + done, size - done, offset + done));
}

static inline void store(int file, int slot, int number) { write_at(file, record(number), SIZE, slot * SIZE); }

// A log has record 1 in slot 0, and so on.
static inline void append(int log, int number) { store(log, number - 1, number); }

static inline void sync_path(const char *path) {
    int file = MUST(open(path, O_RDONLY));
    MUST(fsync(file));
    close(file);
}

// Opens or creates a file, and makes its name durable.
static inline int create(const char *name, int flags) {
    int file = MUST(open(name, O_RDWR | O_CREAT | flags, 0600));
    MUST(fsync(file));
    sync_path(".");
    return file;
}

// Makes a record the whole content of a file, and syncs nothing.
static inline void write_file(const char *name, int number) {
    int file = MUST(creat(name, 0600));
    store(file, 0, number);
    MUST(close(file));
}

// The same, but atomically and durably.
static inline void replace_file(const char *name, int number) {
    write_file("new", number);
    sync_path("new");
    MUST(rename("new", name));
    sync_path(".");
}

static inline bool exists(const char *name) { return access(name, F_OK) == 0; }

// A name like `segment-7`. The next call reuses its memory.
static inline const char *numbered(const char *prefix, int number, const char *suffix) {
    static char name[64];
    snprintf(name, sizeof name, "%s-%d%s", prefix, number, suffix);
    return name;
}

static inline void acknowledge(int number) { dprintf(STDOUT_FILENO, "%d\n", number); }

// The file `log` must begin with all acknowledged records.
static inline void check_log(int acknowledged) {
    for (int number = 1; number <= acknowledged; number++)
        expect(load("log", number - 1) == number, LOST, "a record is missing from the log");
}

// The file `value` must hold the last acknowledged record, or a later one.
static inline void check_value(int acknowledged) {
    int number = load("value", 0);
    expect(number > 0 || !exists("value"), CORRUPT, "the value is damaged");
    expect(number >= acknowledged, LOST, "the value is old or missing");
}

int main(int count, char **arguments) {
    choose_twin(count, arguments);
    MUST(chdir("db"));
    if (count == 2) {
        work();
        return 0;
    }
    if (strcmp(arguments[2], "check") != 0) errx(2, "the second argument can only be `check`");
    int acknowledged = 0;
    for (int number = 0; scanf("%d", &number) == 1;)
        if (number > acknowledged) acknowledged = number;
    check(acknowledged);
}
