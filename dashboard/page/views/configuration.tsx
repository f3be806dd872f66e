import type { ComponentChildren } from 'preact';
import { useId, useState } from 'preact/hooks';
import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { useLive } from '../live/live.ts';
import { PlannedChange } from '../parts/plan.tsx';
import { Facts, Lines } from '../parts/tables.tsx';
import { mayWithService } from '../state/abilities.ts';
import type { ServiceField } from '../state/service-field.ts';
import { SECTIONS } from '../state/service-fields.ts';
import { editService, furtherSettings, replicasOf, type Typed, updateCommand } from '../state/wanted.ts';

interface InputsProps {
  readonly spec: ServiceSpec;
  readonly fields: readonly ServiceField[];
  readonly typed: Typed;
  readonly faults: Typed;
  readonly onType: (typed: Typed) => void;
}

function FieldInput({
  field,
  text,
  fault,
  onType,
}: {
  readonly field: ServiceField;
  readonly text: string;
  readonly fault: string | undefined;
  readonly onType: (text: string) => void;
}) {
  const id = useId();
  const { title, flag, isList, words, example } = field;
  const common = {
    id,
    value: text,
    placeholder: example,
    spellcheck: false,
    'aria-invalid': fault !== undefined,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      onType(currentTarget.value),
  };
  return (
    <div class={isList || flag === 'image' ? 'whole' : ''}>
      <label for={id}>{isList ? `${title}, one per line` : title}</label>
      {words !== undefined && (
        <select {...common}>
          {words.map((word) => (
            <option key={word} value={word}>
              {word || example}
            </option>
          ))}
        </select>
      )}
      {words === undefined && isList && <textarea rows={2} {...common} />}
      {words === undefined && !isList && <input autocomplete="off" {...common} />}
      {fault !== undefined && <span class="fault">{fault}</span>}
    </div>
  );
}

/** Editable fields of a service. Each shows the current value until the user changes it. */
export function ServiceInputs({ spec, fields, typed, faults, onType }: InputsProps) {
  const { networks } = useLive().cluster;
  return (
    <div class="fields">
      {fields.map((field) => (
        <FieldInput
          key={field.flag}
          field={field}
          text={typed[field.flag] ?? field.lines(spec, networks).join('\n')}
          fault={faults[field.flag]}
          onType={(text) => onType({ ...typed, [field.flag]: text })}
        />
      ))}
    </div>
  );
}

export function EditService({
  service,
  title,
  fields,
  onClose,
  children,
}: {
  readonly service: Service;
  readonly title: string;
  readonly fields: readonly ServiceField[];
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}) {
  const { networks } = useLive().cluster;
  const [typed, setTyped] = useState<Typed>({});
  const { spec, flags, faults } = editService(service.spec, fields, typed, networks);
  const isValid = Object.keys(faults).length === 0;
  return (
    <PlannedChange
      title={title}
      verb="Update"
      change={isValid && flags.length > 0 ? { kind: 'update', service, spec } : undefined}
      missing={isValid ? 'Change a field to see what happens.' : 'Correct the fields marked above.'}
      command={updateCommand(service.spec.name, flags)}
      onClose={onClose}
    >
      <ServiceInputs spec={service.spec} fields={fields} typed={typed} faults={faults} onType={setTyped} />
      {children}
    </PlannedChange>
  );
}

/** Omits the field for replicas if the service is global. */
function fieldsFor(spec: ServiceSpec, fields: readonly ServiceField[]): readonly ServiceField[] {
  return fields.filter(({ flag }) => flag !== 'replicas' || replicasOf(spec) !== undefined);
}

/** Shows all settings of a service, with buttons to change them. */
export function Configuration({ service }: { readonly service: Service }) {
  const { cluster, visitor } = useLive();
  const mayDeploy = mayWithService(visitor, 'deploy', cluster.services.get(service.id));
  const [edited, setEdited] = useState<{ readonly service: Service; readonly title: string }>();
  const { spec } = service;
  const further = furtherSettings(spec);
  const section = SECTIONS.find(({ title }) => title === edited?.title);
  return (
    <div class="configuration">
      {SECTIONS.map(({ title, fields }) => {
        const set = fieldsFor(spec, fields).flatMap((field) => {
          const lines = field.lines(spec, cluster.networks);
          return lines.length === 0 ? [] : [[field.title, <Lines of={lines} />] as const];
        });
        return (
          <section key={title} class="part" aria-label={title}>
            <header class="bar">
              <h2>{title}</h2>
              {mayDeploy && (
                <button
                  type="button"
                  aria-label={`Change: ${title}`}
                  onClick={() => setEdited({ service, title })}
                >
                  Change …
                </button>
              )}
            </header>
            {set.length === 0 ? <p class="faint">Nothing is set.</p> : <Facts of={set} />}
          </section>
        );
      })}
      {further.length > 0 && (
        <section class="part" aria-label="Other settings">
          <header class="bar">
            <h2>Other settings</h2>
          </header>
          <Facts of={further} />
        </section>
      )}
      {edited !== undefined && section !== undefined && (
        <EditService
          service={edited.service}
          title={`${spec.name}: ${section.title.toLowerCase()}`}
          fields={fieldsFor(edited.service.spec, section.fields)}
          onClose={() => setEdited(undefined)}
        />
      )}
    </div>
  );
}
