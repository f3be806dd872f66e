import {
  tunnelMethods as allMethods,
  containersMethods,
  holdingsMethods,
  nodeAuditMethods,
} from './generated/services.ts';

const { listen, serve, open } = allMethods;

/** Long-lived calls from an agent to the leader. They form the tunnels through which managers reach the agent. */
export const tunnelAgentMethods = { listen, serve } as const;

/** The call with which a manager asks the leader for a tunnel to a node. */
export const tunnelMethods = { openTunnel: open } as const;

/** The calls that managers make to a node through a tunnel. */
export const calledNodeMethods = { ...containersMethods, ...holdingsMethods, ...nodeAuditMethods } as const;
