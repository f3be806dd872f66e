import type { Event } from '../../lib/domain/objects.ts';
import { MS_PER_SECOND } from '../../lib/text/units.ts';
import { nanoseconds } from '../json/json-text.ts';
import type { Json } from './object-json.ts';

/** Returns an event in Docker's format; `status`, `id` and `from` are for old clients. */
export function eventJson({ type, action, id, attributes, scope, timeMs }: Event): Json {
  const hasOldFields = type === 'container' || type === 'image';
  return {
    ...(hasOldFields ? { status: action, id, from: attributes.image ?? '' } : {}),
    Type: type,
    Action: action,
    Actor: { ID: id, Attributes: attributes },
    scope,
    time: Math.floor(timeMs / MS_PER_SECOND),
    timeNano: nanoseconds(timeMs),
  };
}
