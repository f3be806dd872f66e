import type { Contract, ContractField } from '../../proto/generator/contract.ts';
import type { Shape } from './type-shapes.ts';

const NUMBERS = new Set(['double', 'int64', 'uint64', 'sint64', 'int32', 'uint32', 'sint32']);

/** Returns the differences between a type and the message that transmits it. */
export function differences(contract: Contract, messageName: string, shape: Shape): readonly string[] {
  const message = contract.messages.find(({ name }) => name === messageName);
  if (message === undefined) return [`${messageName}: no .proto file contains it`];
  // A message without fields is an empty record.
  if (shape.kind === 'map' && message.fields.length === 0) return [];
  if (shape.kind !== 'object') return [`${messageName}: the type is not an object`];
  const found = [...shape.fields.keys()]
    .filter((name) => message.fields.every((field) => field.name !== name))
    .map((name) => `${messageName}.${name}: the message lacks it, so it is lost on the wire`);
  for (const field of message.fields) {
    const place = `${messageName}.${field.name}`;
    const member = shape.fields.get(field.name);
    if (member === undefined) found.push(`${place}: the type lacks it`);
    else {
      // Encoding does not distinguish empty and absent lists, so that types may have optional lists.
      if (field.form === 'one' && member.isOptional !== field.isOptional) {
        found.push(`${place}: optional only in the ${field.isOptional ? 'message' : 'type'}`);
      }
      found.push(...kindDifferences(contract, field, member.shape, place));
    }
  }
  return found;
}

function kindDifferences(
  contract: Contract,
  field: ContractField,
  shape: Shape,
  place: string,
): readonly string[] {
  if (field.form !== 'one') {
    if (shape.kind !== field.form)
      return [`${place}: a ${field.form} in the message, a ${shape.kind} in the type`];
    return kindDifferences(contract, { ...field, form: 'one' }, shape.item, place);
  }
  const names = contract.enumerations.get(field.type);
  if (names !== undefined) return valueDifferences(names, shape, place);
  if (field.type === 'string') {
    // A `kind` with a constant value needs no list of values.
    const isConstant = shape.kind === 'string' && shape.values.length === 1 && field.values.length === 0;
    return isConstant ? [] : valueDifferences(field.values, shape, place);
  }
  const scalar = NUMBERS.has(field.type) ? 'number' : field.type === 'bool' ? 'boolean' : field.type;
  if (scalar === 'number' || scalar === 'boolean' || scalar === 'bytes') {
    return shape.kind === scalar ? [] : [`${place}: a ${scalar} in the message, a ${shape.kind} in the type`];
  }
  return differences(contract, field.type, shape).map((difference) => `${place} → ${difference}`);
}

function valueDifferences(values: readonly string[], shape: Shape, place: string): readonly string[] {
  if (shape.kind !== 'string') return [`${place}: a string in the message, a ${shape.kind} in the type`];
  const [inMessage, inType] = [values, shape.values].map(
    (list) => [...list].sort().join(', ') || 'any string',
  );
  return inMessage === inType ? [] : [`${place}: ${inMessage} in the message, ${inType} in the type`];
}
