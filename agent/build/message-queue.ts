const MAX_WAITING = 64;

export interface MessageQueue<Message> {
  /** Always accepts the message; resolves once the queue is no longer full. */
  push(message: Message): Promise<void>;
  end(): void;
  /** Only one reader may call this. */
  read(): AsyncGenerator<Message>;
}

/** Once the reader has stopped, messages are dropped, and writers do not wait. */
export function createMessageQueue<Message>(): MessageQueue<Message> {
  let waiting: Message[] = [];
  let ended = false;
  let wakeReader: () => void = () => undefined;
  const writers: (() => void)[] = [];
  const freeWriters = (): void => {
    for (const wake of writers.splice(0)) wake();
  };
  return {
    async push(message) {
      if (ended) return;
      waiting.push(message);
      wakeReader();
      if (waiting.length > MAX_WAITING) await new Promise<void>((resolve) => writers.push(resolve));
    },
    end() {
      ended = true;
      wakeReader();
      freeWriters();
    },
    async *read() {
      try {
        for (;;) {
          const batch = waiting;
          waiting = [];
          freeWriters();
          yield* batch;
          if (waiting.length > 0) continue;
          if (ended) return;
          await new Promise<void>((resolve) => {
            wakeReader = resolve;
          });
        }
      } finally {
        ended = true;
        freeWriters();
      }
    },
  };
}
