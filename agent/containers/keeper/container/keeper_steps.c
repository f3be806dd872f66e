#include "container/keeper_steps.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/bpf.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "child/netlink.h"
#include "child/paths.h"
#include "container/group_limits.h"
#include "protocol/step_flags.h"
#include "protocol/steps.h"
#include "protocol/wire.h"
#include "scope.h"

/* A rule is four u32: type (1 block, 2 character), access (1 mknod, 2 read, 4 write), major and minor. */
#define DEVICE_RULE_BYTES 16u
#define MAX_DEVICE_RULES 256u
/* Matches every major or minor number. */
#define DEVICE_ANY UINT32_MAX

/* The number of instructions for one rule, and for the code around all rules. */
#define INSTRUCTIONS_PER_RULE 8
#define FRAME_INSTRUCTIONS 8

/* Device numbers have at most 20 bits, so they fit into the signed 32-bit operand of a comparison. */
#define MAX_DEVICE_NUMBER 0xfffffu

struct program {
  struct bpf_insn at[INSTRUCTIONS_PER_RULE * MAX_DEVICE_RULES + FRAME_INSTRUCTIONS];
  int count;
};

static void emit(struct program *program, uint8_t code, uint8_t target, uint8_t source, int16_t offset, int32_t value) {
  program->at[program->count++] =
    (struct bpf_insn){.code = code, .dst_reg = target & 15, .src_reg = source & 15, .off = offset, .imm = value};
}

static void load_context(struct program *program, uint8_t target, size_t offset) {
  emit(program, BPF_LDX | BPF_MEM | BPF_W, target, BPF_REG_1, (int16_t)offset, 0);
}

static void emit_return(struct program *program, int32_t verdict) {
  emit(program, BPF_ALU64 | BPF_MOV | BPF_K, BPF_REG_0, 0, 0, verdict);
  emit(program, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

/* Registers: 2 access, 3 type, 4 major, 5 minor. If a comparison fails, the program continues with the next rule. */
static int add_rule(struct program *program, const uint8_t *rule) {
  uint32_t type = read_u32(rule), access = read_u32(rule + 4);
  uint32_t numbers[2] = {read_u32(rule + 8), read_u32(rule + 12)};
  if ((type != BPF_DEVCG_DEV_BLOCK && type != BPF_DEVCG_DEV_CHAR) || access == 0 || access > 7) return -1;
  int first = program->count;
  emit(program, BPF_JMP | BPF_JNE | BPF_K, BPF_REG_3, 0, 0, (int32_t)type);
  emit(program, BPF_ALU64 | BPF_MOV | BPF_X, BPF_REG_1, BPF_REG_2, 0, 0);
  emit(program, BPF_ALU64 | BPF_AND | BPF_K, BPF_REG_1, 0, 0, (int32_t)access);
  emit(program, BPF_JMP | BPF_JNE | BPF_X, BPF_REG_1, BPF_REG_2, 0, 0);
  for (int index = 0; index < 2; index++) {
    if (numbers[index] == DEVICE_ANY) continue;
    if (numbers[index] > MAX_DEVICE_NUMBER) return -1;
    emit(program, BPF_JMP | BPF_JNE | BPF_K, index == 0 ? BPF_REG_4 : BPF_REG_5, 0, 0, (int32_t)numbers[index]);
  }
  emit_return(program, 1);
  for (int at = first; at < program->count; at++)
    if (BPF_CLASS(program->at[at].code) == BPF_JMP && BPF_OP(program->at[at].code) == BPF_JNE)
      program->at[at].off = (int16_t)(program->count - at - 1);
  return 0;
}

static long bpf(int command, union bpf_attr *attributes, size_t size) {
  return syscall(SYS_bpf, command, attributes, size);
}

/* Loads the program for these rules. Returns a descriptor, or -1 with errno. */
static int load_filter(const uint8_t *rules, uint32_t length) {
  static struct program program;
  program.count = 0;
  load_context(&program, BPF_REG_2, offsetof(struct bpf_cgroup_dev_ctx, access_type));
  load_context(&program, BPF_REG_4, offsetof(struct bpf_cgroup_dev_ctx, major));
  load_context(&program, BPF_REG_5, offsetof(struct bpf_cgroup_dev_ctx, minor));
  emit(&program, BPF_ALU64 | BPF_MOV | BPF_X, BPF_REG_3, BPF_REG_2, 0, 0);
  emit(&program, BPF_ALU64 | BPF_AND | BPF_K, BPF_REG_3, 0, 0, 0xffff);
  emit(&program, BPF_ALU64 | BPF_RSH | BPF_K, BPF_REG_2, 0, 0, 16);
  for (uint32_t at = 0; at < length; at += DEVICE_RULE_BYTES) {
    if (add_rule(&program, rules + at) == 0) continue;
    errno = EINVAL;
    return -1;
  }
  emit_return(&program, 0);
  union bpf_attr attributes;
  memset(&attributes, 0, sizeof attributes);
  attributes.prog_type = BPF_PROG_TYPE_CGROUP_DEVICE;
  attributes.expected_attach_type = BPF_CGROUP_DEVICE;
  attributes.insns = (uint64_t)(uintptr_t)program.at;
  attributes.insn_cnt = (uint32_t)program.count;
  attributes.license = (uint64_t)(uintptr_t)"Apache-2.0";
  return (int)bpf(BPF_PROG_LOAD, &attributes, sizeof attributes);
}

/* Returns the BPF program for these rules. The last one is cached, because most containers have the same rules. */
static int filter_of(const uint8_t *rules, uint32_t length) {
  static uint8_t cached_rules[MAX_DEVICE_RULES * DEVICE_RULE_BYTES];
  static uint32_t cached_length;
  static int filter = -1;
  if (filter >= 0 && cached_length == length && memcmp(cached_rules, rules, length) == 0) return filter;
  close_descriptor(&filter);
  filter = load_filter(rules, length);
  memcpy(cached_rules, rules, length);
  cached_length = length;
  return filter;
}

/* Access that no rule allows fails with EPERM. The filter is removed with the group. Returns 0, or -1 with errno. */
static int filter_devices(const struct step *step) {
  if (step->byte_count % DEVICE_RULE_BYTES != 0 || step->byte_count / DEVICE_RULE_BYTES > MAX_DEVICE_RULES) {
    errno = EINVAL;
    return -1;
  }
  int filter = filter_of(step->bytes, step->byte_count);
  if (filter < 0) return -1;
  SCOPED_FD group = open(step->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (group < 0) return -1;
  union bpf_attr attributes;
  memset(&attributes, 0, sizeof attributes);
  attributes.target_fd = (uint32_t)group;
  attributes.attach_bpf_fd = (uint32_t)filter;
  attributes.attach_type = BPF_CGROUP_DEVICE;
  /* Keeps the filters of parent groups, for example of systemd. A device must pass all filters. */
  attributes.attach_flags = BPF_F_ALLOW_MULTI;
  return (int)bpf(BPF_PROG_ATTACH, &attributes, sizeof attributes);
}

static int host_write(const struct step *step) {
  int flags = O_WRONLY | O_CLOEXEC;
  if ((step->flags & WRITE_CREATE) != 0) flags |= O_CREAT | O_TRUNC | O_NOFOLLOW;
  SCOPED_FD file = open(step->path, flags, (mode_t)step->mode);
  if (file < 0) return (step->flags & WRITE_OPTIONAL) != 0 ? 0 : -1;
  uint32_t done = 0;
  do {
    ssize_t written = write(file, step->bytes + done, step->byte_count - done);
    if (written < 0) return (step->flags & WRITE_OPTIONAL) != 0 ? 0 : -1;
    done += (uint32_t)written;
  } while (done < step->byte_count);
  return 0;
}

/* The groups above may already exist and be shared, but the container's group must be new. */
static int make_cgroup(const char *path) {
  if (mkdir(path, 0755) == 0) return 0;
  if (errno != ENOENT) return -1;
  char parent[4096];
  const char *slash = strrchr(path, '/');
  if (slash == NULL || slash == path || (size_t)(slash - path) >= sizeof parent) {
    errno = EINVAL;
    return -1;
  }
  memcpy(parent, path, (size_t)(slash - path));
  parent[slash - path] = 0;
  if (make_host_folder(parent, 0755) < 0) return -1;
  return mkdir(path, 0755);
}

static int make_owned_folder(const struct step *step) {
  if (make_host_folder(step->path, (mode_t)step->mode) < 0) return -1;
  if ((step->flags & FOLDER_OWNED) == 0) return 0;
  return lchown(step->path, (uid_t)(step->number >> 32), (gid_t)(step->number & UINT32_MAX));
}

static int run_keeper_step(const struct step *step, int container_net, char *text, size_t size) {
  switch (step->kind) {
    case DO_HOST_FOLDER: return make_owned_folder(step);
    case DO_HOST_WRITE: return host_write(step);
    case DO_CGROUP: return make_cgroup(step->path);
    case DO_FILTER_DEVICES: return filter_devices(step);
    case DO_LIMIT: return set_group_limit(step, text, size);
    case DO_CPUSET: return inherit_cpuset(step, text, size);
    case DO_NETLINK_HOST: return send_netlink_step(step, container_net, text, size);
    default: return 0;
  }
}

bool run_keeper_steps(const struct step_list *list, bool after_clone, int container_net,
                      struct step_failure *failure) {
  for (uint32_t index = 0; index < list->count; index++) {
    const struct step *step = &list->steps[index];
    bool runs_after_clone = step->kind == DO_NETLINK_HOST;
    if (runs_after_clone != after_clone) continue;
    failure->text[0] = 0;
    if (run_keeper_step(step, container_net, failure->text, sizeof failure->text) == 0) continue;
    failure->step = index;
    failure->error = errno;
    return false;
  }
  return true;
}
