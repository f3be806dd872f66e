#include "child/exec_fault.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "scope.h"

/*
 * The number of bytes that the kernel reads to recognize a file format (BINPRM_BUF_SIZE), and the limit for scripts
 * whose interpreter is another script.
 */
#define HEAD_BYTES 256
#define MAX_INTERPRETERS 5
/* The program header that names the loader is among the first. This limits the search in invalid files. */
#define MAX_PROGRAM_HEADERS 64

#if defined(__x86_64__)
#define NODE_MACHINE EM_X86_64
#elif defined(__aarch64__)
#define NODE_MACHINE EM_AARCH64
#else
#define NODE_MACHINE EM_NONE
#endif

struct head {
  char bytes[HEAD_BYTES + 1];
  size_t length;
  int file;
};

__attribute__((format(printf, 3, 4))) static void set_fault(struct exec_fault *fault, int error, const char *format,
                                                            ...) {
  va_list arguments;
  va_start(arguments, format);
  (void)vsnprintf(fault->text, sizeof fault->text, format, arguments);
  va_end(arguments);
  fault->error = error;
  /* Replaces control characters, because names inside the container are not trusted and are shown in a terminal. */
  for (char *at = fault->text; *at != 0; at++)
    if ((unsigned char)*at < ' ' || *at == 0x7f) *at = '?';
}

/* Reports whether execve would fail with ENOENT. */
static bool is_missing(const char *path) {
  struct stat status;
  return stat(path, &status) < 0 && (errno == ENOENT || errno == ENOTDIR);
}

static const char *machine_name(unsigned int machine) {
  switch (machine) {
    case EM_X86_64: return "amd64";
    case EM_AARCH64: return "arm64";
    case EM_386: return "386";
    case EM_ARM: return "arm";
    case EM_RISCV: return "riscv64";
    case EM_PPC64: return "ppc64le";
    case EM_S390: return "s390x";
    case EM_MIPS: return "mips";
    default: return "another processor";
  }
}

/* Reads a number of `size` bytes at `at` in the byte order of the file. */
static uint64_t read_number(const struct head *head, const char *bytes, size_t at, size_t size) {
  bool big = head->bytes[EI_DATA] == ELFDATA2MSB;
  uint64_t value = 0;
  for (size_t index = 0; index < size; index++)
    value = value << 8 | (uint8_t)bytes[at + (big ? index : size - 1 - index)];
  return value;
}

/* Finds the path of a dynamic program's loader; false when it has none. */
static bool read_loader(const struct head *head, char *out, size_t size) {
  bool is_64_bit = head->bytes[EI_CLASS] == ELFCLASS64;
  uint64_t offset = is_64_bit ? read_number(head, head->bytes, offsetof(Elf64_Ehdr, e_phoff), 8)
                         : read_number(head, head->bytes, offsetof(Elf32_Ehdr, e_phoff), 4);
  size_t count_offset = is_64_bit ? offsetof(Elf64_Ehdr, e_phnum) : offsetof(Elf32_Ehdr, e_phnum);
  uint64_t count = read_number(head, head->bytes, count_offset, 2);
  size_t length = is_64_bit ? sizeof(Elf64_Phdr) : sizeof(Elf32_Phdr);
  for (uint64_t index = 0; index < count && index < MAX_PROGRAM_HEADERS; index++) {
    char header[sizeof(Elf64_Phdr)];
    if (pread(head->file, header, length, (off_t)(offset + index * length)) != (ssize_t)length) return false;
    if (read_number(head, header, 0, 4) != PT_INTERP) continue;
    uint64_t from = is_64_bit ? read_number(head, header, offsetof(Elf64_Phdr, p_offset), 8)
                         : read_number(head, header, offsetof(Elf32_Phdr, p_offset), 4);
    ssize_t received = pread(head->file, out, size - 1, (off_t)from);
    out[received < 0 ? 0 : received] = 0;
    return out[0] == '/';
  }
  return false;
}

static void examine_binary(const struct head *head, const char *subject, struct exec_fault *fault) {
  char loader[HEAD_BYTES];
  unsigned int machine = (unsigned int)read_number(head, head->bytes, offsetof(Elf64_Ehdr, e_machine), 2);
  /* A kernel for amd64 may also run programs for 386. */
  bool foreign = machine != NODE_MACHINE && !(NODE_MACHINE == EM_X86_64 && machine == EM_386);
  if (!foreign && read_loader(head, loader, sizeof loader) && is_missing(loader))
    return set_fault(fault, ENOENT, "%s needs the missing loader %s", subject, loader);
  if (machine != NODE_MACHINE)
    set_fault(fault, ENOEXEC, "%s is a program for %s, but this node is %s", subject, machine_name(machine),
              machine_name(NODE_MACHINE));
}

static void examine_text(const struct head *head, const char *subject, struct exec_fault *fault) {
  const uint8_t *start = (const uint8_t *)head->bytes;
  if (head->length == 0) return set_fault(fault, ENOEXEC, "%s is empty", subject);
  if (memcmp(start, "\xef\xbb\xbf", 3) == 0)
    return set_fault(fault, ENOEXEC, "%s starts with a byte-order mark instead of #!; save it without byte-order mark",
                subject);
  if (memcmp(start, "\xff\xfe", 2) == 0 || memcmp(start, "\xfe\xff", 2) == 0)
    return set_fault(fault, ENOEXEC, "%s is in UTF-16; save it as UTF-8", subject);
  if (memchr(start, 0, head->length) == NULL)
    set_fault(fault, ENOEXEC, "%s is a text file without an interpreter; start it with a line such as #!/bin/sh",
              subject);
}

/* Returns the interpreter of a script up to the first blank, like the kernel; empty when there is none. */
static void read_interpreter(const struct head *head, char *out) {
  const char *start = head->bytes + 2;
  start += strspn(start, " \t");
  size_t length = strcspn(start, " \t\n");
  memcpy(out, start, length);
  out[length] = 0;
}

/* Returns true if the script's interpreter is executable. Otherwise sets the fault and returns false. */
static bool examine_script(char *interpreter, const char *subject, struct exec_fault *fault) {
  size_t length = strlen(interpreter);
  if (length == 0) {
    set_fault(fault, ENOEXEC, "%s has no interpreter after #!", subject);
    return false;
  }
  if (check_program(interpreter, fault) == 0) return true;
  int error = errno;
  if (error == ENOENT && interpreter[length - 1] == '\r') {
    interpreter[length - 1] = 0;
    set_fault(fault, error,
         "the first line of %s ends with a carriage return (CR), as in Windows, which the kernel reads as a part "
         "of the interpreter's name %s; save the file with Unix line endings",
         subject, interpreter);
  } else if (error == ENOENT) {
    set_fault(fault, error, "the interpreter %s in the first line of %s is missing", interpreter, subject);
  } else {
    set_fault(fault, error, "the interpreter %s in the first line of %s is not executable", interpreter,
         subject);
  }
  return false;
}

static bool read_head(const char *path, struct head *head) {
  head->file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
  if (head->file < 0) return false;
  ssize_t received = pread(head->file, head->bytes, HEAD_BYTES, 0);
  head->length = received < 0 ? 0 : (size_t)received;
  memset(head->bytes + head->length, 0, sizeof head->bytes - head->length);
  return received >= 0;
}

void predict_exec_fault(const char *path, struct exec_fault *fault) {
  char interpreter[HEAD_BYTES + 1];
  char subject[HEAD_BYTES + 32] = "the file";
  fault->error = 0;
  for (int depth = 0; depth < MAX_INTERPRETERS; depth++) {
    struct head head;
    bool readable = read_head(path, &head);
    SCOPED_FD file = head.file;
    /* An unreadable file cannot be examined, so nothing is predicted. */
    if (!readable || file < 0) return;
    if (memcmp(head.bytes, ELFMAG, SELFMAG) == 0) return examine_binary(&head, subject, fault);
    if (memcmp(head.bytes, "#!", 2) != 0) return examine_text(&head, subject, fault);
    read_interpreter(&head, interpreter);
    if (!examine_script(interpreter, subject, fault)) return;
    (void)snprintf(subject, sizeof subject, "its interpreter %s", interpreter);
    path = interpreter;
  }
}

int check_program(const char *path, struct exec_fault *fault) {
  struct stat status;
  struct statvfs filesystem;
  fault->error = 0;
  if (stat(path, &status) < 0) return -1;
  if (S_ISDIR(status.st_mode)) set_fault(fault, EACCES, "it is a folder");
  else if (!S_ISREG(status.st_mode)) set_fault(fault, EACCES, "it is not a regular file");
  if (fault->error != 0) {
    errno = EACCES;
    return -1;
  }
  /*
   * If the node itself runs under an old seccomp filter, the filter may reject faccessat2 with EPERM. The file
   * then counts as executable, and execve reports any real problem.
   */
  if (faccessat(AT_FDCWD, path, X_OK, AT_EACCESS) == 0 || errno == EPERM) return 0;
  int error = errno;
  unsigned int mode = status.st_mode & 07777;
  if (error == EACCES && statvfs(path, &filesystem) == 0 && (filesystem.f_flag & ST_NOEXEC) != 0)
    set_fault(fault, error, "its file system is mounted with noexec");
  else if (error == EACCES && (mode & 0111) == 0)
    set_fault(fault, error, "its mode %04o does not allow execution; use chmod +x", mode);
  else if (error == EACCES)
    set_fault(fault, error, "its mode %04o does not allow user %u to execute it", mode, (unsigned int)geteuid());
  errno = error;
  return -1;
}

static const char *error_text(int error) {
  switch (error) {
    case ENOENT: return "no such file or directory";
    case EACCES: return "permission denied";
    case ENOEXEC: return "exec format error";
    default: return strerror(error);
  }
}

void format_exec_failure(char *out, size_t size, const char *program, int error, const struct exec_fault *fault) {
  bool known = fault->error != 0 && fault->error == error;
  if (error == ENOENT && !known) {
    (void)snprintf(out, size, "cannot start \"%s\": no such file or directory in the container", program);
    return;
  }
  (void)snprintf(out, size, "exec: \"%s\": %s%s%s", program, error_text(error), known ? ": " : "",
                 known ? fault->text : "");
}
