#define _GNU_SOURCE
#include "layer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/openat2.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "assemble.h"
#include "digest.h"
#include "input.h"
#include "path.h"
#include "place.h"
#include "record.h"
#include "refuse.h"
#include "sink.h"
#include "stream.h"
#include "tar.h"
#include "walk.h"
#include "whiteout.h"

#define MAX_TEXT_BYTES 4096

static struct digest digest;
static unsigned long max_reported;
static unsigned long long difference_count;

static int next_with_digest(const unsigned char **bytes, size_t *length) {
  if (!assemble_next(bytes, length)) return 0;
  digest_add(&digest, *bytes, *length);
  return 1;
}

/* Prints a difference as a JSON string. Non-ASCII bytes are escaped, because names need not be UTF-8. */
__attribute__((format(printf, 2, 3)))
static void report_difference(const char *path, const char *format, ...) {
  char text[MAX_TEXT_BYTES];
  va_list arguments;
  if (difference_count++ >= max_reported) return;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  printf("%s\"", difference_count == 1 ? "" : ",");
  const char *parts[] = {path[0] == '\0' ? "." : path, ": ", text};
  for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
    for (const unsigned char *at = (const unsigned char *)parts[i]; *at != '\0'; at++) {
      if (*at < 0x20 || *at > 0x7e) printf("\\\\x%02x", *at);
      else if (*at == '"' || *at == '\\') printf("\\%c", *at);
      else putchar(*at);
    }
  }
  putchar('"');
}

static int open_in_tree(const char *path, uint64_t flags) {
  struct open_how how = {
      .flags = flags | O_NOFOLLOW | O_CLOEXEC,
      .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS | RESOLVE_NO_XDEV,
  };
  return (int)syscall(SYS_openat2, assemble_tree(), path[0] == '\0' ? "." : path, &how, sizeof how);
}

static mode_t type_of(enum entry_kind kind) {
  static const mode_t types[] = {
      [ENTRY_FILE] = S_IFREG,         [ENTRY_HARD_LINK] = 0,    [ENTRY_SYMBOLIC_LINK] = S_IFLNK, [ENTRY_CHARACTER_DEVICE] = S_IFCHR,
      [ENTRY_BLOCK_DEVICE] = S_IFBLK, [ENTRY_FOLDER] = S_IFDIR, [ENTRY_FIFO] = S_IFIFO,
  };
  return types[kind];
}

static void compare_xattrs(const char *path, const struct entry *entry) {
  static char value[MAX_XATTR_VALUE_BYTES];
  if (entry->kind != ENTRY_FILE && entry->kind != ENTRY_FOLDER) return;
  int file = open_in_tree(path, O_RDONLY | O_NONBLOCK | O_NOCTTY);
  if (file < 0) return report_difference(path, "cannot be opened: %s", strerror(errno));
  for (size_t i = 0; i < entry->xattr_count; i++) {
    const struct entry_xattr *xattr = &entry->xattrs[i];
    if (!tar_keeps_xattr(entry, xattr->name) || tar_has_later_xattr(entry, i)) continue;
    ssize_t length = fgetxattr(file, xattr->name, value, sizeof value);
    if (length < 0) {
      report_difference(path, "the extended attribute %s is missing", xattr->name);
    } else if ((size_t)length != xattr->length || memcmp(value, xattr->value, xattr->length) != 0) {
      report_difference(path, "the extended attribute %s has changed", xattr->name);
    }
  }
  if (entry->kind == ENTRY_FILE && !tar_has_xattr(entry, "security.capability") &&
      fgetxattr(file, "security.capability", value, sizeof value) >= 0) {
    report_difference(path, "it has unexpected capabilities");
  }
  close(file);
}

static void compare_link(const char *path, int path_only, const struct entry *entry) {
  char target[MAX_LINK_TEXT_BYTES + 1];
  ssize_t length = readlinkat(path_only, "", target, sizeof target);
  if (length < 0) return report_difference(path, "the link cannot be read: %s", strerror(errno));
  if ((size_t)length != strlen(entry->link) || memcmp(target, entry->link, (size_t)length) != 0) {
    report_difference(path, "the symbolic link has another target");
  }
}

static void compare_status(const char *path, const struct entry *entry, const struct stat *status) {
  if (entry->kind != ENTRY_SYMBOLIC_LINK && (status->st_mode & 07777) != entry->mode) {
    report_difference(path, "mode %04o instead of %04o", status->st_mode & 07777, entry->mode);
  }
  if (status->st_uid != entry->uid || status->st_gid != entry->gid) {
    report_difference(path, "owner %u:%u instead of %u:%u", status->st_uid, status->st_gid, entry->uid, entry->gid);
  }
  if (status->st_mtim.tv_sec != entry->modified.tv_sec || status->st_mtim.tv_nsec != entry->modified.tv_nsec) {
    report_difference(path, "it was modified at %lld.%09ld instead of %lld.%09ld", (long long)status->st_mtim.tv_sec,
                   status->st_mtim.tv_nsec, (long long)entry->modified.tv_sec, entry->modified.tv_nsec);
  }
  int is_device = entry->kind == ENTRY_CHARACTER_DEVICE || entry->kind == ENTRY_BLOCK_DEVICE;
  if (is_device && status->st_rdev != makedev(entry->device_major, entry->device_minor)) {
    report_difference(path, "its device number has changed");
  }
}

/* Reports whether a name in the archive is a whiteout. In the tree, a whiteout has the name that it hides. */
static int is_whiteout_name(const char *name) {
  const char *slash = strrchr(name, '/');
  return strncmp(slash == NULL ? name : slash + 1, WHITEOUT_PREFIX, strlen(WHITEOUT_PREFIX)) == 0;
}

static void compare(const char *path, const struct entry *entry) {
  struct stat status;
  int path_only = open_in_tree(path, O_PATH);
  if (path_only < 0) return report_difference(path, "it is missing: %s", strerror(errno));
  if (fstat(path_only, &status) != 0) fail_to("read the attributes of a file in the layer");
  if (is_whiteout_name(entry->name)) {
    if (!is_whiteout(&status)) report_difference(path, "it is not a whiteout");
  } else if (entry->kind == ENTRY_HARD_LINK) {
    /* A hard link shares these properties with its target, which was already compared. */
    if (S_ISDIR(status.st_mode)) report_difference(path, "it is a folder instead of a hard link");
  } else if ((status.st_mode & S_IFMT) != type_of(entry->kind)) {
    report_difference(path, "its file type has changed");
  } else {
    compare_status(path, entry, &status);
    if (entry->kind == ENTRY_SYMBOLIC_LINK) compare_link(path, path_only, entry);
    compare_xattrs(path, entry);
  }
  close(path_only);
}

static struct walk walk;

static void check_folder(int folder, int depth);

static void check_entry(int folder, const char *name, int depth) {
  struct stat status;
  size_t before = walk_enter(&walk, name);
  if (fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) != 0) fail_to("read the attributes of a file in the layer");
  if (S_ISDIR(status.st_mode)) {
    int inner = openat(folder, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (inner < 0) fail_to("open a folder of the layer");
    check_folder(inner, depth + 1);
  } else if (!assemble_has_path(walk.text)) {
    report_difference(walk.text, "it is not in the layer's archive");
  }
  walk_leave(&walk, before);
}

/* Reports files that are not in the archive, and closes the folder. */
static void check_folder(int folder, int depth) {
  if (depth > MAX_DEPTH) {
    report_difference(walk.text, "folders are nested more than %d deep", MAX_DEPTH);
    close(folder);
    return;
  }
  DIR *listing = fdopendir(folder);
  if (listing == NULL) fail_to("list a folder of the layer");
  for (const char *name = next_name(listing); name != NULL; name = next_name(listing)) {
    check_entry(dirfd(listing), name, depth);
  }
  closedir(listing);
}

/* Reports files that the tar does not list. Folders are ignored, because a tar may omit parent folders. */
static void report_extras(int tree) {
  int root = openat(tree, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) fail_to("open the layer's folder");
  check_folder(root, 0);
}

/*
 * Prints {"diffId":…,"differenceCount":N,"differences":[…]} with at most `shown` differences. The digest is that of the
 * tar with the current files.
 */
static void verify_layer(const char *tree, const char *record_folder, unsigned long shown) {
  static struct entry entry;
  unsigned char result[DIGEST_BYTES];
  char text[DIGEST_TEXT_BYTES];
  max_reported = shown;
  tar_allow_open_end();
  digest_open(&digest);
  assemble_open(tree, record_folder);
  input_open_source(next_with_digest);
  fputs("{\"differences\":[", stdout);
  while (tar_next(&entry)) {
    const char *path = input_is_drained() ? assemble_entry() : NULL;
    set_current_entry(NULL);
    if (path != NULL && assemble_entry_is_final()) compare(path, &entry);
    size_t length;
    for (uint64_t rest = entry.size; rest > 0; rest -= length) input_content((size_t)rest, &length);
    tar_skip_padding(entry.size);
  }
  input_drain();
  report_extras(assemble_tree());
  digest_close(&digest, result);
  digest_text(result, text);
  printf("],\"diffId\":\"sha256:%s\",\"differenceCount\":%llu}\n", text, difference_count);
}

#define PARTS_FILE 3

/* Two numbers with up to 20 digits, a space, the line feed, and the final zero byte. */
#define LINE_BYTES 44

static uint64_t write_part(uint64_t from, uint64_t to, enum sink_format format) {
  unsigned char unused[DIGEST_BYTES];
  const unsigned char *bytes;
  size_t length;
  assemble_select_range(from, to);
  sink_open(PARTS_FILE, format, 0);
  while (assemble_next(&bytes, &length)) sink_write(bytes, length);
  return sink_close(unused);
}

/*
 * Writes requested parts of a layer's tar, each compressed separately. Each line `FROM TO` on stdin requests a range of
 * the uncompressed tar (TO is exclusive). The part is appended to the file with descriptor 3, and its length is written
 * to stdout as a line. The program ends at the end of stdin. The layer is opened once, and also read only once if the
 * parts are requested in order.
 */
static void write_parts(const char *tree, const char *record_folder, enum sink_format format) {
  char line[LINE_BYTES];
  assemble_open(tree, record_folder);
  while (fgets(line, sizeof line, stdin) != NULL) {
    uint64_t from, to;
    char end;
    if (sscanf(line, "%" SCNu64 " %" SCNu64 "%c", &from, &to, &end) != 3 || end != '\n' || from > to ||
        to > assemble_tar_bytes()) {
      exit_with(EXIT_USAGE, "skep-unpack: the range is not in the layer");
    }
    printf("%" PRIu64 "\n", write_part(from, to, format));
    if (fflush(stdout) != 0) fail_to("report the part");
  }
  if (ferror(stdin)) fail_to("read the request for a part");
}

#define PROGRESS_BYTES (1ULL << 20)
#define DECIMAL 10
#define FIRST_INHERITED_FD 3U

struct options {
  const char *input, *record, *output;
  int hashes_input, shows_progress;
  enum sink_format format;
};

static void prepare(unsigned int first_fd_to_close) {
  /* Ends this program when the daemon ends, because nobody would use the result. */
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) {
    fail_to("prepare the process");
  }
  if (syscall(SYS_close_range, first_fd_to_close, ~0U, 0U) != 0) fail_to("close inherited files");
  umask(0);
}

static _Noreturn void refuse_argument(const char *argument) {
  exit_with(EXIT_USAGE, "skep-unpack: \"%.100s\" is not a valid argument", argument);
}

static uint64_t number_of(const char *text) {
  char *end;
  errno = 0;
  unsigned long long number = strtoull(text, &end, DECIMAL);
  if (errno != 0 || *end != '\0' || text[0] < '0' || text[0] > '9') refuse_argument(text);
  return number;
}

static struct options read_options(int count, char **arguments) {
  struct options options = {0};
  for (int i = 0; i < count; i++) {
    const char *name = arguments[i];
    const char *value = i + 1 < count ? arguments[i + 1] : NULL;
    if (strcmp(name, "--input-digest") == 0) options.hashes_input = 1;
    else if (strcmp(name, "--open-end") == 0) tar_allow_open_end();
    else if (strcmp(name, "--progress") == 0) options.shows_progress = 1;
    else if (strcmp(name, "--gzip") == 0) options.format = SINK_GZIP;
    else if (strcmp(name, "--zstd") == 0) options.format = SINK_ZSTD;
    else if (value == NULL) refuse_argument(name);
    else if (strcmp(name, "--input") == 0) options.input = arguments[++i];
    else if (strcmp(name, "--record") == 0) options.record = arguments[++i];
    else if (strcmp(name, "--output") == 0) options.output = arguments[++i];
    else refuse_argument(name);
  }
  return options;
}

static int next_with_progress(const unsigned char **bytes, size_t *length) {
  static uint64_t shown;
  int result = stream_next(bytes, length);
  uint64_t read = stream_input_bytes();
  if (read - shown >= PROGRESS_BYTES) {
    shown = read;
    printf("{\"read\":%llu}\n", (unsigned long long)read);
    fflush(stdout);
  }
  return result;
}

static void print_result(uint64_t entries, const struct options *options) {
  char text[DIGEST_TEXT_BYTES];
  printf("{\"entries\":%llu,\"contentBytes\":%llu,\"opaqueRoot\":%s", (unsigned long long)entries,
         (unsigned long long)place_content_bytes(), place_is_opaque_root() ? "true" : "false");
  digest_text(stream_tar_digest(), text);
  printf(",\"diffId\":\"sha256:%s\",\"tarBytes\":%llu,\"inputBytes\":%llu", text,
         (unsigned long long)stream_tar_bytes(), (unsigned long long)stream_input_bytes());
  digest_text(stream_input_digest(), text);
  if (options->hashes_input) printf(",\"inputDigest\":\"sha256:%s\"", text);
  puts("}");
}

static void unpack(const char *folder, const struct options *options) {
  static struct entry entry;
  uint64_t entries = 0;
  int file = STDIN_FILENO;
  if (options->input != NULL) file = open(options->input, O_RDONLY | O_CLOEXEC);
  if (file < 0) fail_to("open the layer");
  if (options->record != NULL) {
    record_open(options->record);
    input_listen(record_raw);
  }
  place_open(folder);
  stream_open(file, options->hashes_input);
  input_open_source(options->shows_progress ? next_with_progress : stream_next);
  while (tar_next(&entry)) {
    if (++entries > MAX_ENTRIES) refuse("the layer has more than %llu entries", MAX_ENTRIES);
    place_entry(&entry);
  }
  input_drain();
  set_current_entry(NULL);
  place_finish();
  record_close(stream_tar_bytes(), stream_tar_digest());
  place_close();
  print_result(entries, options);
}

static void assemble(const char *tree, const char *record, const struct options *options) {
  struct digest digest;
  unsigned char result[DIGEST_BYTES];
  char text[DIGEST_TEXT_BYTES];
  const unsigned char *bytes;
  size_t length;
  int file = STDOUT_FILENO;
  if (options->output != NULL) file = open(options->output, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) fail_to("create the file");
  assemble_open(tree, record);
  sink_open(file, options->format, options->output != NULL);
  digest_open(&digest);
  while (assemble_next(&bytes, &length)) {
    if (options->output != NULL) digest_add(&digest, bytes, length);
    sink_write(bytes, length);
  }
  uint64_t written = sink_close(result);
  if (options->output == NULL) return;
  digest_text(result, text);
  digest_close(&digest, result);
  if (memcmp(result, assemble_tar_digest(), sizeof result) != 0) {
    exit_with(EXIT_DAMAGED, "the content of its files has changed since it was unpacked");
  }
  if (close(file) != 0) fail_to("write the file");
  printf("{\"digest\":\"sha256:%s\",\"bytes\":%llu}\n", text, (unsigned long long)written);
}

static void sync_folder(const char *path) {
  int folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0 || syncfs(folder) != 0) fail_to("sync the folder to disk");
}

int run_layer_action(int count, char **arguments) {
  if (count >= 3 && strcmp(arguments[1], "--unpack") == 0) {
    struct options options = read_options(count - 3, arguments + 3);
    prepare(FIRST_INHERITED_FD);
    unpack(arguments[2], &options);
  } else if (count >= 4 && strcmp(arguments[1], "--assemble") == 0) {
    struct options options = read_options(count - 4, arguments + 4);
    prepare(FIRST_INHERITED_FD);
    assemble(arguments[2], arguments[3], &options);
  } else if (count >= 4 && strcmp(arguments[1], "--parts") == 0) {
    struct options options = read_options(count - 4, arguments + 4);
    if (options.format == SINK_GZIP) refuse_argument("--gzip");
    prepare(PARTS_FILE + 1);
    write_parts(arguments[2], arguments[3], options.format);
  } else if (count == 5 && strcmp(arguments[1], "--verify") == 0) {
    prepare(FIRST_INHERITED_FD);
    verify_layer(arguments[2], arguments[3], number_of(arguments[4]));
  } else if (count == 3 && strcmp(arguments[1], "--sync") == 0) {
    prepare(FIRST_INHERITED_FD);
    sync_folder(arguments[2]);
  } else {
    return 0;
  }
  if (fflush(stdout) != 0) fail_to("write the result");
  return 1;
}
