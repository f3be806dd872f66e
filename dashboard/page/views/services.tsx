import { useMemo, useState } from 'preact/hooks';
import { blankServiceSpec } from '../../../lib/services/blank-service.ts';
import type { ServiceRow } from '../../protocol.ts';
import { useLive } from '../live/live.ts';
import { TextField } from '../parts/dialog.tsx';
import { Empty } from '../parts/notices.tsx';
import { PlannedChange } from '../parts/plan.tsx';
import { ServiceTable } from '../parts/service-table.tsx';
import { useStackChoice } from '../parts/stack-choice.tsx';
import { mayCreate } from '../state/abilities.ts';
import { byName } from '../state/cluster.ts';
import type { ServiceField } from '../state/service-field.ts';
import { SECTIONS } from '../state/service-fields.ts';
import { createCommand, editService, type Typed } from '../state/wanted.ts';
import { ServiceInputs } from './configuration.tsx';

function matches({ name, image, stack }: ServiceRow, wanted: string): boolean {
  return `${name} ${image} ${stack}`.toLowerCase().includes(wanted.toLowerCase());
}

const FIRST_FIELDS = ['replicas', 'publish', 'domain', 'env'];
const MORE_FIELDS = [
  'mount',
  'network',
  'secret',
  'config',
  'limit-memory',
  'limit-cpu',
  'constraint',
  'args',
];

/** Returns the fields with these flags, in the same order. */
function fieldsNamed(flags: readonly string[]): readonly ServiceField[] {
  const all = SECTIONS.flatMap(({ fields }) => fields);
  return flags.flatMap((wanted) => all.filter(({ flag }) => flag === wanted));
}

function CreateService({ onClose }: { readonly onClose: () => void }) {
  const { networks } = useLive().cluster;
  const [name, setName] = useState('');
  const [image, setImage] = useState('');
  const [typed, setTyped] = useState<Typed>({});
  const stack = useStackChoice();
  const blank = {
    ...blankServiceSpec(stack.fullName(name), { kind: 'replicated', replicas: 1 }, image),
    labels: stack.labels,
  };
  const [first, more] = [fieldsNamed(FIRST_FIELDS), fieldsNamed(MORE_FIELDS)];
  const { spec, flags, faults } = editService(blank, [...first, ...more], typed, networks);
  const isValid = Object.keys(faults).length === 0;
  const inputs = { spec: blank, typed, faults, onType: setTyped };
  return (
    <PlannedChange
      title="Create a service"
      verb="Create"
      change={name !== '' && image !== '' && isValid ? { kind: 'create', spec } : undefined}
      missing={isValid ? 'Enter a name and an image.' : 'Correct the fields marked above.'}
      command={createCommand(spec, flags, stack.flags)}
      onClose={onClose}
    >
      <div class="fields">
        {stack.field}
        <TextField label="Name" isRequired value={name} onText={setName} />
        <TextField label="Image" isRequired placeholder="nginx:1.27" value={image} onText={setImage} />
      </div>
      <ServiceInputs {...inputs} fields={first} />
      <details>
        <summary>Mounts, networks, secrets, limits …</summary>
        <ServiceInputs {...inputs} fields={more} />
      </details>
    </PlannedChange>
  );
}

export function ServicesView() {
  const { cluster, visitor } = useLive();
  const [wanted, setWanted] = useState('');
  const [isCreating, setCreating] = useState(false);
  const services = useMemo(() => byName(cluster.services), [cluster.services]);
  const shown = services.filter((service) => matches(service, wanted));
  return (
    <>
      <header class="head">
        <h1>Services</h1>
        <input
          type="search"
          aria-label="Find services by name, image or stack"
          placeholder="Name, image, stack …"
          value={wanted}
          onInput={(event) => setWanted(event.currentTarget.value)}
        />
        {mayCreate(visitor) && (
          <button type="button" class="main" onClick={() => setCreating(true)}>
            Create a service
          </button>
        )}
      </header>
      {isCreating && <CreateService onClose={() => setCreating(false)} />}
      {services.length === 0 && (
        <Empty command="skep service create --name web --publish 8080:80 nginx">
          There are no services yet.
        </Empty>
      )}
      {services.length > 0 && shown.length === 0 && <Empty>No service matches.</Empty>}
      {shown.length > 0 && <ServiceTable services={shown} showsStack />}
    </>
  );
}
