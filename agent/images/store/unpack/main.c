/*
 * skep-unpack unpacks layers and reproduces their tars (layer.h), and accesses files of containers
 * (container_files.h). It also has
 *
 *     --copy OPTIONS LAYERS MOUNTPOINT SOURCE DIR   copies the folder SOURCE of an image to DIR (copy.h), and writes
 *                                                   {"entries":N} to stdout
 *     --decode                                      decompresses stdin (decode.h)
 *
 * After a failure it writes one line to stderr, and exits with a code of refuse.h. Its output is then incomplete.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "container_files.h"
#include "copy.h"
#include "decode.h"
#include "layer.h"
#include "output.h"
#include "refuse.h"

#define COPY_ARGUMENTS 7
#define DECODED_BYTES (256U << 10)

static int copy(char **arguments) {
  struct copy_request request = {
      .overlay_options = arguments[2],
      .layers_folder = arguments[3],
      .mount_point = arguments[4],
      .source = arguments[5],
      .destination = arguments[6],
  };
  printf("{\"entries\":%llu}\n", (unsigned long long)copy_folder_of_image(&request));
  return fflush(stdout) == 0 ? 0 : EXIT_MACHINE;
}

static int decode(void) {
  static struct decoder decoder;
  static unsigned char bytes[DECODED_BYTES];
  size_t count;
  decode_open(&decoder, STDIN_FILENO, 0);
  while ((count = decode_some(&decoder, bytes, sizeof bytes)) > 0)
    write_all(STDOUT_FILENO, bytes, count, "write the decompressed data");
  if (decoder.fault == DECODE_BAD_INPUT) refuse("%s", decoder.reason);
  errno = decoder.read_errno;
  if (decoder.fault == DECODE_READ_FAILED) fail_to("read the archive");
  return 0;
}

int main(int argument_count, char **arguments) {
  if (argument_count == COPY_ARGUMENTS && strcmp(arguments[1], "--copy") == 0) return copy(arguments);
  if (argument_count == 2 && strcmp(arguments[1], "--decode") == 0) return decode();
  if (run_layer_action(argument_count, arguments) || run_container_action(argument_count, arguments)) return 0;
  fputs("usage: skep-unpack --unpack DIR < layer.tar\n", stderr);
  return EXIT_USAGE;
}
