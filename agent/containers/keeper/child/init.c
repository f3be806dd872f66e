#include "child/init.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "child/child.h"
#include "child/exec_fault.h"
#include "protocol/steps.h"

static struct exec_fault predicted;

/* If the last variable of `env` is INIT_FAULT, parses it into `predicted` and removes it. */
static void take_predicted_fault(char **env) {
  char **last = env;
  while (*last != NULL && last[1] != NULL) last++;
  if (*last == NULL || strncmp(*last, INIT_FAULT, strlen(INIT_FAULT)) != 0) return;
  char *text = NULL;
  predicted.error = (int)strtol(*last + strlen(INIT_FAULT), &text, 10);
  (void)snprintf(predicted.text, sizeof predicted.text, "%s", *text == ' ' ? text + 1 : text);
  *last = NULL;
}

/* Sends the reason for the failed exec to the keeper, and exits. */
static noreturn void report_and_exit(const char *program, int error) {
  struct step_failure failure = {.step = UINT32_MAX, .error = error};
  format_exec_failure(failure.text, sizeof failure.text, program, error, &predicted);
  if (write(CHILD_STATUS, &failure, sizeof failure) < 0) _exit(126);
  _exit(error == ENOENT ? 127 : 126);
}

/*
 * Gives the program its own process group. Otherwise init would receive signals that the program sends to its group,
 * and forward them, so that they arrive twice. On a terminal the new group becomes the foreground group.
 */
static noreturn void become_program(char **argv, char **env, const sigset_t *mask) {
  /* The container's seccomp filter may forbid the call. The program runs anyway. */
  (void)setpgid(0, 0);
  if (isatty(STDIN_FILENO) == 1) (void)tcsetpgrp(STDIN_FILENO, getpgrp());
  (void)sigprocmask(SIG_SETMASK, mask, NULL);
  (void)execve(argv[1], argv + 2, env);
  report_and_exit(argv[2], errno);
}

/* Reaps all children, and exits when the program has ended. */
static void reap(pid_t program) {
  for (;;) {
    int status;
    pid_t ended = waitpid(-1, &status, WNOHANG);
    if (ended <= 0) return;
    if (ended == program) _exit(WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status));
  }
}

noreturn void run_init(char **argv, char **env) {
  sigset_t all;
  sigset_t original_mask;
  (void)prctl(PR_SET_NAME, INIT_NAME, 0, 0, 0);
  /* In the PID namespace of another container, init is not PID 1 and would not get orphaned processes. */
  (void)prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
  (void)sigfillset(&all);
  (void)sigprocmask(SIG_SETMASK, &all, &original_mask);
  if (fcntl(CHILD_STATUS, F_SETFD, FD_CLOEXEC) < 0 && ioctl(CHILD_STATUS, FIOCLEX) < 0) _exit(126);
  take_predicted_fault(env);
  pid_t program = fork();
  if (program < 0) report_and_exit(argv[2], errno);
  if (program == 0) become_program(argv, env, &original_mask);
  (void)close(CHILD_STATUS);
  for (;;) {
    siginfo_t information;
    int number = sigwaitinfo(&all, &information);
    if (number == SIGCHLD) reap(program);
    else if (number > 0) (void)kill(program, number);
  }
}
