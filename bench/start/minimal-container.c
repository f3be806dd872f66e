/*
 * Runs a container without any overhead: creates the same namespaces, control groups and mounts as Skep, executes a program,
 * and removes everything. Does this once for each line of its input, and prints the duration in nanoseconds.
 *
 *     minimal-container LAYER FOLDER PROGRAM GROUP...
 *
 * GROUP is a new group in each hierarchy of control groups of version 1: /sys/fs/cgroup/CONTROLLER/PARENT/GROUP.
 */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <linux/sched.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SEALED (MS_NOSUID | MS_NODEV | MS_NOEXEC)
#define MAX_PATH 4096

struct container {
  const char *layer;
  const char *folder;
  char *program;
  /* Ends with NULL. */
  char **groups;
};

static void must(bool holds, const char *what) {
  if (holds) return;
  perror(what);
  exit(1);
}

static char *in(const char *folder, const char *name) {
  static char path[MAX_PATH];
  must(snprintf(path, sizeof path, "%s/%s", folder, name) < (int)sizeof path, folder);
  return path;
}

static void write_file(const char *path, const char *text) {
  int file = open(path, O_WRONLY | O_CLOEXEC);
  must(file >= 0 && write(file, text, strlen(text)) == (ssize_t)strlen(text), path);
  (void)close(file);
}

static void make_folder(const char *path) { must(mkdir(path, 0755) == 0 || errno == EEXIST, path); }

static void mount_on(const char *type, const char *path, unsigned long flags, const char *options) {
  make_folder(path);
  must(mount(type, path, type, flags, options) == 0, path);
}

static const char *controller_of(const char *group) {
  static char name[MAX_PATH];
  (void)snprintf(name, sizeof name, "%s", group);
  for (int levels = 0; levels < 2; levels++) *strrchr(name, '/') = 0;
  return strrchr(name, '/') + 1;
}

static void make_groups(char **groups) {
  static const char *const devices[] = {"c *:* m", "b *:* m", "c 1:3 rwm", "c 1:5 rwm", "c 1:7 rwm", "c 1:8 rwm",
                                        "c 1:9 rwm", "c 5:0 rwm", "c 5:1 rwm", "c 5:2 rwm", "c 136:* rwm"};
  for (; *groups != NULL; groups++) {
    must(mkdir(*groups, 0755) == 0, *groups);
    if (strcmp(controller_of(*groups), "devices") != 0) continue;
    write_file(in(*groups, "devices.deny"), "a");
    for (size_t rule = 0; rule < sizeof devices / sizeof *devices; rule++)
      write_file(in(*groups, "devices.allow"), devices[rule]);
  }
}

static void mount_groups(char **groups) {
  mount_on("tmpfs", "sys/fs/cgroup", SEALED, "mode=755");
  for (; *groups != NULL; groups++) {
    const char *controller = controller_of(*groups);
    make_folder(in("sys/fs/cgroup", controller));
    must(mount("cgroup", in("sys/fs/cgroup", controller), "cgroup", SEALED | MS_RDONLY, controller) == 0, controller);
  }
  must(mount(NULL, "sys/fs/cgroup", NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | SEALED, NULL) == 0, "sys/fs/cgroup");
}

static void make_devices(void) {
  static const struct {
    const char *path;
    unsigned int major, minor;
  } devices[] = {{"dev/null", 1, 3},   {"dev/zero", 1, 5},    {"dev/full", 1, 7},
                 {"dev/random", 1, 8}, {"dev/urandom", 1, 9}, {"dev/tty", 5, 0}};
  static const char *const links[][2] = {{"/proc/self/fd", "dev/fd"},
                                         {"/proc/self/fd/0", "dev/stdin"},
                                         {"/proc/self/fd/1", "dev/stdout"},
                                         {"/proc/self/fd/2", "dev/stderr"},
                                         {"pts/ptmx", "dev/ptmx"}};
  mount_on("tmpfs", "dev", MS_NOSUID, "mode=755,size=65536k");
  for (size_t index = 0; index < sizeof devices / sizeof *devices; index++)
    must(mknod(devices[index].path, S_IFCHR | 0666, makedev(devices[index].major, devices[index].minor)) == 0, "mknod");
  for (size_t index = 0; index < sizeof links / sizeof *links; index++)
    must(symlink(links[index][0], links[index][1]) == 0, "symlink");
  mount_on("devpts", "dev/pts", MS_NOSUID | MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620,gid=5");
  mount_on("tmpfs", "dev/shm", SEALED, "mode=1777,size=67108864");
  mount_on("mqueue", "dev/mqueue", SEALED, NULL);
}

static void hide_paths(void) {
  static const char *const masked[] = {
    "proc/acpi", "proc/asound", "proc/interrupts", "proc/kcore", "proc/keys", "proc/latency_stats", "proc/sched_debug",
    "proc/scsi", "proc/timer_list", "proc/timer_stats", "sys/devices/virtual/powercap", "sys/firmware"};
  static const char *const read_only[] = {"proc/bus", "proc/fs", "proc/irq", "proc/sys", "proc/sysrq-trigger"};
  struct stat status;
  for (size_t index = 0; index < sizeof masked / sizeof *masked; index++) {
    const char *path = masked[index];
    if (stat(path, &status) < 0) continue;
    if (S_ISDIR(status.st_mode)) mount_on("tmpfs", path, SEALED | MS_RDONLY, "size=0k,mode=755");
    else must(mount("dev/null", path, NULL, MS_BIND, NULL) == 0, path);
  }
  for (size_t index = 0; index < sizeof read_only / sizeof *read_only; index++) {
    const char *path = read_only[index];
    if (stat(path, &status) < 0) continue;
    must(mount(path, path, NULL, MS_BIND | MS_REC, NULL) == 0, path);
    must(mount(NULL, path, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | SEALED, NULL) == 0, path);
  }
}

static void mount_root(const struct container *container) {
  char options[MAX_PATH];
  must(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0, "make all mounts private");
  must(snprintf(options, sizeof options, "lowerdir=%s,upperdir=%s/upper,workdir=%s/work,volatile", container->layer,
                container->folder, container->folder) < (int)sizeof options, "options");
  must(mount("overlay", in(container->folder, "root"), "overlay", 0, options) == 0, "overlay");
  must(chdir(in(container->folder, "root")) == 0, "chdir");
}

static void bring_loopback_up(void) {
  struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP};
  int any = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  must(any >= 0 && ioctl(any, SIOCSIFFLAGS, &request) == 0, "lo");
  (void)close(any);
}

static void run(const struct container *container) {
  for (char **group = container->groups; *group != NULL; group++) write_file(in(*group, "tasks"), "0");
  write_file("/proc/self/oom_score_adj", "0");
  must(unshare(CLONE_NEWCGROUP) == 0, "cgroup namespace");
  write_file("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
  write_file("/proc/sys/net/ipv4/ping_group_range", "0 2147483647");
  mount_root(container);
  mount_on("proc", "proc", SEALED, NULL);
  mount_on("sysfs", "sys", SEALED | MS_RDONLY, NULL);
  mount_groups(container->groups);
  make_devices();
  hide_paths();
  must(sethostname("minimal", 7) == 0, "host name");
  must(syscall(SYS_pivot_root, ".", ".") == 0 && umount2(".", MNT_DETACH) == 0 && chdir("/") == 0, "pivot_root");
  bring_loopback_up();
  char *argv[] = {container->program, NULL};
  char *environment[] = {NULL};
  (void)execve(container->program, argv, environment);
  must(false, container->program);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *place) {
  (void)status, (void)type, (void)place;
  return remove(path);
}

static void run_container(const struct container *container) {
  make_folder(container->folder);
  for (const char *const *name = (const char *const[]){"upper", "work", "root", NULL}; *name != NULL; name++)
    make_folder(in(container->folder, *name));
  make_groups(container->groups);
  struct clone_args how = {
    .flags = CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWNET,
    .exit_signal = SIGCHLD,
  };
  pid_t child = (pid_t)syscall(SYS_clone3, &how, sizeof how);
  must(child >= 0, "clone3");
  if (child == 0) run(container);
  int status;
  must(waitpid(child, &status, 0) == child, "waitpid");
  must(WIFEXITED(status) && WEXITSTATUS(status) == 0, "the program");
  for (char **group = container->groups; *group != NULL; group++) must(rmdir(*group) == 0, *group);
  must(nftw(container->folder, remove_entry, 8, FTW_DEPTH | FTW_PHYS) == 0, container->folder);
}

static long now_ns(void) {
  struct timespec now;
  must(clock_gettime(CLOCK_MONOTONIC, &now) == 0, "clock");
  return now.tv_sec * 1000000000L + now.tv_nsec;
}

int main(int argc, char **argv) {
  if (argc < 4) return 2;
  struct container container = {.layer = argv[1], .folder = argv[2], .program = argv[3], .groups = argv + 4};
  for (int byte; (byte = getchar()) != EOF;) {
    if (byte != '\n') continue;
    long started = now_ns();
    run_container(&container);
    must(printf("%ld\n", now_ns() - started) > 0 && fflush(stdout) == 0, "stdout");
  }
  return 0;
}
