import type { ManagerConnection } from '../../agent/swarm/session/manager-links.ts';
import type { Session } from '../../agent/swarm/session/session.ts';

export type DescriptionReceipts = ReturnType<typeof createDescriptionReceipts>;

/** Learns from the connections of a session which descriptions of the node the managers have stored. */
export function createDescriptionReceipts() {
  let [lastSent, lastStored] = [0, 0];
  return {
    watch: (connection: ManagerConnection): ManagerConnection => ({
      ...connection,
      call: {
        ...connection.call,
        async describe(request, settings) {
          const number = ++lastSent;
          const response = await connection.call.describe(request, settings);
          lastStored = Math.max(lastStored, number);
          return response;
        },
      },
    }),
    /** Sends the present description, and resolves with whether it was stored. */
    async confirm(session: Session): Promise<boolean> {
      const before = lastSent;
      session.describe();
      await session.described();
      return lastStored > before;
    },
  };
}
