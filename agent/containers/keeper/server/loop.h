/* The event loop, with one watch for each descriptor. */
#ifndef SKEP_LOOP_H
#define SKEP_LOOP_H

#include <stdbool.h>
#include <stdint.h>

/* The first member of every struct with a watched descriptor. */
struct watch {
  void (*ready)(struct watch *watch, uint32_t events);
  int descriptor;
};

bool loop_open(void);
bool loop_add(struct watch *watch, int descriptor, uint32_t events, void (*ready)(struct watch *, uint32_t));
bool loop_change(struct watch *watch, uint32_t events);
/* Pauses and resumes a watch. An empty event mask would not be enough, because hang-ups are always reported. */
void loop_pause(struct watch *watch);
bool loop_resume(struct watch *watch, uint32_t events);
/* Removes the watch, and closes the descriptor. */
void loop_close(struct watch *watch);
/* Waits for one event and handles it. Returns false when the loop itself failed. */
bool loop_turn(int timeout_ms);

int64_t monotonic_ms(void);
int64_t realtime_ms(void);

#endif
