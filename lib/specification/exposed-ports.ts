import type { LocalContainerSpec, PortBinding } from '../domain/local-container.ts';

/** Returns a port in the form of an image's configuration: `80/tcp`. */
export function exposedText({ containerPort, protocol }: PortBinding): string {
  return `${containerPort}/${protocol}`;
}

/** Returns the field of a specification that declares these ports, or nothing if there are none. */
export function exposing(ports: readonly PortBinding[]): Pick<LocalContainerSpec, 'exposedPorts'> {
  return ports.length === 0 ? {} : { exposedPorts: [...new Set(ports.map(exposedText))] };
}

/** Returns each port that an image or its container declares once, with its protocol. */
export function allExposedPorts(
  ofImage: readonly string[],
  ofContainer: readonly string[] = [],
): readonly string[] {
  return [
    ...new Set([...ofImage.map((port) => (port.includes('/') ? port : `${port}/tcp`)), ...ofContainer]),
  ];
}
