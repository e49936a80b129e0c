/*
 * What bench/secrets.ts compares with: the same calls of the system for the same files, without anything around them. One round for each byte that comes in, and a byte
 * when it is over.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void check(int result) {
  if (result < 0) {
    perror("secrets-files");
    exit(1);
  }
}

int main(int argc, char **argv) {
  const int count = atoi(argv[2]), size = atoi(argv[3]);
  char *data = malloc(size), *zeros = calloc(1, size), name[32], target[64], go;
  memset(data, 'x', size);
  const int task = open(argv[1], O_RDONLY | O_DIRECTORY);
  check(task);
  const char *sets[] = {"..1", "..2"};
  for (int at = 0; at < 2; at++) check(mkdirat(task, sets[at], 0700));
  for (int round = 0; read(0, &go, 1) == 1; round++) {
    const int next = openat(task, sets[round % 2], O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    const int former = openat(task, sets[(round + 1) % 2], O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    for (int at = 0; at < count; at++) {
      snprintf(name, sizeof name, "f%d", at);
      const int file = openat(next, "..file", O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW, 0600);
      check(file);
      check(fchmod(file, 0400));
      check(write(file, data, size));
      close(file);
      check(renameat(next, "..file", next, name));
    }
    check(symlinkat(sets[round % 2], task, "..link"));
    check(renameat(task, "..link", task, "..data"));
    for (int at = 0; round > 0 && at < count; at++) {
      struct stat stat;
      snprintf(name, sizeof name, "f%d", at);
      snprintf(target, sizeof target, "../..data/%s", name);
      const int file = openat(former, name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
      check(file);
      check(fstat(file, &stat));
      check(symlinkat(target, former, "..link"));
      check(renameat(former, "..link", former, name));
      check(write(file, zeros, stat.st_size));
      close(file);
    }
    close(next);
    close(former);
    check(write(1, &go, 1));
  }
  return 0;
}
