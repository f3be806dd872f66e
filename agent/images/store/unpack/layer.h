/*
 * Unpacks layers, and reproduces their tars. The arguments are:
 *
 *     --unpack DIR [--input FILE] [--record FOLDER] [--input-digest] [--progress] [--open-end]
 *                                                  without --input, unpacks stdin;
 *                                                  with --open-end, the tar may lack its end marker
 *     --assemble DIR FOLDER [--gzip|--zstd] [--output FILE]
 *     --parts DIR FOLDER [--zstd]                  see write_parts
 *     --verify DIR FOLDER N                        see verify_layer
 *     --sync FOLDER                                syncs the file system of the folder to disk
 *
 * Unpacking accepts a tar that is plain or compressed with gzip or zstd. At the end it writes {"entries":N,
 * "contentBytes":N,"opaqueRoot":bool,"diffId":"sha256:…","tarBytes":N,"inputBytes":N,"inputDigest":…} to stdout, and
 * with --progress a line {"read":N} from time to time. FOLDER/record describes how to reproduce the tar (record.h).
 * FOLDER must be on the same file system as DIR, and outside of it. Assembling writes the tar to stdout. With --output
 * it writes the tar to a new file, checks it against the original digest, and writes {"digest":…,"bytes":N} to stdout.
 */
#ifndef SKEP_UNPACK_LAYER_H
#define SKEP_UNPACK_LAYER_H

/* Runs one of these actions. Returns 0 when the arguments are none of them. */
int run_layer_action(int argument_count, char **arguments);

#endif
