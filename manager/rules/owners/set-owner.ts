import type { Change, Owner } from '../../../lib/domain/objects.ts';
import { invalidArgument, notFound } from '../../../lib/errors.ts';
import { requireName } from '../../../lib/text/names.ts';
import type { OwnerRequest } from '../../../proto/messages.ts';
import { requireAbility } from '../../store/core/manager-formats.ts';
import type { StoreView } from '../../store/store.ts';
import { localRepositories, repositoryOfImage } from './image-owners.ts';
import { newOwner, recordedOwner } from './records.ts';
import { volumeExists } from './volume-owners.ts';

/** Hands over an image, or a volume with its snapshots. */
export function setOwnerRule(view: StoreView, request: OwnerRequest, nowMs: number): readonly Change[] {
  const { of, stack, isCommon } = request;
  requireAbility(view, 'owners', 'owners of volumes and images');
  if (stack !== undefined) requireName('stack', stack);
  if (isCommon && (of !== 'image' || stack !== undefined))
    throw invalidArgument('only an image of no stack can be open to everyone', {
      help: 'use skep share add',
    });
  const name = of === 'image' ? (repositoryOfImage(request.name) ?? request.name) : request.name;
  const before = recordedOwner(view, of, name);
  const exists =
    of === 'image' ? localRepositories(view).has(name) : of === 'volume' && volumeExists(view, name);
  if (before === undefined && !exists)
    throw notFound(`no node has ${of === 'image' ? 'built or loaded ' : ''}the ${of} ${name}`);
  const copies = [...view.owners.values()].filter(
    (one) => one.of === of && one.copyOf === name && one.stack === before?.stack,
  );
  // A maker keeps an image from the services of others.
  const handOver = ({
    stack: _stack,
    isCommon: _common,
    isUnclaimed: _unclaimed,
    isUnverified: _unverified,
    maker,
    ...kept
  }: Owner): Change => ({
    kind: 'put',
    object: { ...kept, ...(stack && { stack }), ...(isCommon ? { isCommon } : maker && { maker }) },
  });
  return [before ?? newOwner(of, name, {}, nowMs), ...copies].map(handOver);
}
