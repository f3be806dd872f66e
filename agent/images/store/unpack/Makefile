# Builds build/skep-unpack, which unpacks layers and reproduces their tars, copies folders of images into volumes, and
# accesses the files of containers. Each run writes to its own temporary file ($$$$), so several can run at once.
CC ?= gcc
CFLAGS ?= -O2
FLAGS = -std=c11 -Wall -Wextra -Werror -pthread
OUTPUT = ../../../../build
SOURCES = assemble.c build.c container_files.c content.c copy.c decode.c deliver.c digest.c ids.c input.c layer.c \
	main.c output.c pack.c path.c path_index.c place.c record.c refuse.c remember.c sink.c sparse.c stream.c tar.c tar_write.c \
	view.c walk.c whiteout.c xattr.c
# Debian has ISA-L only as a shared library. A copy is next to the program, so that other machines need no package.
# Symbols are resolved at startup, because the process later changes its root to a folder of an image.
LIBRARIES = -Wl,-z,now,-z,relro -Wl,-rpath,'$$ORIGIN' -Wl,-Bstatic -lzstd -llzma -lbz2 -lcrypto -Wl,-Bdynamic -lisal
ISAL = $(OUTPUT)/libisal.so.2

$(OUTPUT)/skep-unpack: $(SOURCES) $(wildcard *.h) Makefile $(ISAL)
	$(CC) $(FLAGS) $(CFLAGS) -s -o $@.$$$$ $(SOURCES) $(LIBRARIES) && mv -f $@.$$$$ $@

$(ISAL): Makefile
	mkdir -p $(OUTPUT)
	cp -L "$$($(CC) -print-file-name=$(notdir $@))" $@.$$$$ && mv -f $@.$$$$ $@

# The same program with AddressSanitizer and UndefinedBehaviorSanitizer, for fuzzing.
.PHONY: sanitized clean
sanitized: $(OUTPUT)/skep-unpack-sanitized

$(OUTPUT)/skep-unpack-sanitized: $(SOURCES) $(wildcard *.h) Makefile $(ISAL)
	$(CC) $(FLAGS) -O1 -g -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all -o $@.$$$$ $(SOURCES) $(LIBRARIES) && \
		mv -f $@.$$$$ $@

clean:
	rm -f $(OUTPUT)/skep-unpack $(OUTPUT)/skep-unpack-sanitized $(ISAL)
