#define _GNU_SOURCE
#include "build.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "decode.h"
#include "deliver.h"
#include "limits.h"
#include "pack.h"
#include "refuse.h"
#include "view.h"
#include "walk.h"

/* The limit of `read`. It is enough for /etc/passwd, which has a few hundred kilobytes with very many users. */
#define MAX_READ_BYTES (1 << 20)

static struct walk walk = {.rooted = 1};
static uint64_t entries;

static void list_folder(int folder, int depth);

static char type_of(mode_t mode) {
  if (S_ISREG(mode)) return 'f';
  if (S_ISDIR(mode)) return 'd';
  return S_ISLNK(mode) ? 'l' : 'o';
}

static void list_opened(int file, int depth) {
  static char target[PATH_MAX];
  struct stat status;
  if (++entries > MAX_ENTRIES) refuse("there are more than %llu entries", MAX_ENTRIES);
  if (fstat(file, &status) != 0) fail_to("read the attributes of an entry");
  target[0] = '\0';
  if (S_ISLNK(status.st_mode)) {
    ssize_t length = readlinkat(file, "", target, sizeof target - 1);
    if (length < 0) fail_to("read the symbolic link");
    target[length] = '\0';
  }
  printf("%c %o %u %u %lld", type_of(status.st_mode), (unsigned)(status.st_mode & 07777), (unsigned)status.st_uid,
         (unsigned)status.st_gid, (long long)status.st_size);
  putchar('\0');
  fputs(walk.length == 0 ? "/" : walk.text, stdout);
  putchar('\0');
  fputs(target, stdout);
  putchar('\0');
  if (S_ISDIR(status.st_mode) && !view_is_kernel_file(file)) list_folder(file, depth);
}

static void list_folder(int folder, int depth) {
  if (depth > MAX_DEPTH) refuse("folders are nested more than %d deep", MAX_DEPTH);
  DIR *list = open_listing(folder);
  for (const char *name = next_name(list); name != NULL; name = next_name(list)) {
    size_t before = walk_enter(&walk, name);
    int file = openat(folder, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) fail_to("open an entry");
    list_opened(file, depth + 1);
    close(file);
    walk_leave(&walk, before);
  }
  closedir(list);
}

static void list_path(const char *path, int no_follow) {
  int file = view_open(path, no_follow);
  if (file < 0) exit_with(EXIT_NO_PATH, "%s", strerror(errno));
  if (strcmp(path, "/") != 0) walk_enter(&walk, path + (path[0] == '/'));
  list_opened(file, 0);
  if (fflush(stdout) != 0) fail_to("write the list");
}

static void read_path(const char *path) {
  static char bytes[MAX_READ_BYTES];
  int path_only = view_open(path, 0);
  if (path_only < 0) return;
  struct stat status;
  if (fstat(path_only, &status) != 0) fail_to("read its attributes");
  if (!S_ISREG(status.st_mode) || view_is_kernel_file(path_only)) exit_with(EXIT_UNFIT, "it is not a file");
  int file = view_reopen(path_only, O_RDONLY);
  if (file < 0) fail_to("open it");
  size_t used = 0;
  ssize_t count;
  while (used < sizeof bytes && (count = read(file, bytes + used, sizeof bytes - used)) > 0) used += (size_t)count;
  if (fwrite(bytes, 1, used, stdout) != used || fflush(stdout) != 0) fail_to("write the answer");
}

/* Writes the first decompressed block of stdin, to test for a tar header. Writes nothing if decompression fails. */
static void peek(void) {
  static struct decoder decoder;
  static unsigned char block[BLOCK_BYTES];
  size_t used = 0, count;
  decode_open(&decoder, STDIN_FILENO, 0);
  while (used < sizeof block && (count = decode_some(&decoder, block + used, sizeof block - used)) > 0) used += count;
  if (fwrite(block, 1, used, stdout) != used || fflush(stdout) != 0) fail_to("write the answer");
}

static int digit_of(char character) {
  const char *digits = "0123456789abcdef";
  const char *found = character == '\0' ? NULL : strchr(digits, character);
  return found == NULL ? -1 : (int)(found - digits);
}

/* Decodes `%XX` escapes in place. The caller escapes the bytes of a file name that are not valid text. */
static const char *decode_path(char *word) {
  char *to = word;
  for (const char *from = word; *from != '\0'; from++) {
    int high = *from == '%' ? digit_of(from[1]) : -1;
    int low = high < 0 ? -1 : digit_of(from[2]);
    *to++ = low < 0 ? *from : (char)(high * 16 + low);
    if (low >= 0) from += 2;
  }
  *to = '\0';
  return word;
}

int read_owner(const char *text, uid_t *user, gid_t *group) {
  unsigned long uid, gid;
  if (sscanf(text, "%lu:%lu", &uid, &gid) != 2 || uid > UINT_MAX || gid > UINT_MAX) return 0;
  *user = (uid_t)uid;
  *group = (gid_t)gid;
  return 1;
}

/* Creates the missing folders of a path, and follows links inside the root. */
static void make_folders(const char *path, uid_t user, gid_t group) {
  static char prefix[PATH_MAX];
  int folder = view_open("/", 0);
  for (const char *at = path + strspn(path, "/"); *at != '\0'; at += strspn(at, "/")) {
    size_t length = strcspn(at, "/");
    char name[MAX_COMPONENT_BYTES + 1];
    if (length > MAX_COMPONENT_BYTES) refuse("a name is longer than %d bytes", MAX_COMPONENT_BYTES);
    memcpy(name, at, length);
    name[length] = '\0';
    at += length;
    memcpy(prefix, path, (size_t)(at - path));
    prefix[at - path] = '\0';
    int next = view_open(prefix, 0);
    if (next < 0 && errno == ENOENT) {
      if (mkdirat(folder, name, 0755) != 0) {
        if (errno == EEXIST) exit_with(EXIT_UNFIT, "%s is a broken link", prefix);
        fail_to("make a folder");
      }
      if (fchownat(folder, name, user, group, AT_SYMLINK_NOFOLLOW) != 0) fail_to("set a folder's owner");
      next = view_open(prefix, 0);
    }
    if (next < 0) exit_with(EXIT_UNFIT, "%s: %s", prefix, strerror(errno));
    close(folder);
    folder = next;
  }
  close(folder);
}

static void put(char **words) {
  uid_t user = 0, parent_user;
  gid_t group = 0, parent_group;
  int keeps_owner = strcmp(words[1], "keep") == 0;
  const char *path = decode_path(words[0]);
  if (strlen(path) >= PATH_MAX) refuse("the path is too long");
  if ((!keeps_owner && !read_owner(words[1], &user, &group)) || !read_owner(words[3], &parent_user, &parent_group)) {
    refuse("the owners must be USER:GROUP in numbers");
  }
  make_folders(path, parent_user, parent_group);
  if (!keeps_owner) deliver_set_owner(user, group);
  if (strcmp(words[2], "-") != 0) deliver_set_mode((mode_t)strtoul(words[2], NULL, 8) & 07777);
  deliver_into(path, keeps_owner);
}

int run_build_action(int count, char **words) {
  if (count == 3 && strcmp(words[0], "list") == 0) {
    list_path(decode_path(words[1]), strcmp(words[2], "keep") == 0);
  } else if (count == 2 && strcmp(words[0], "gather") == 0) {
    pack_listed(strcmp(words[1], "timeless") == 0);
  } else if (count == 5 && strcmp(words[0], "put") == 0) {
    put(words + 1);
  } else if (count == 5 && strcmp(words[0], "add") == 0) {
    deliver_allow_compressed();
    put(words + 1);
  } else if (count == 1 && strcmp(words[0], "peek") == 0) {
    peek();
  } else if (count == 2 && strcmp(words[0], "read") == 0) {
    read_path(words[1]);
  } else {
    return 0;
  }
  return 1;
}
