// Called by proto/generate.sh to write the types of lib/domain, the types of the classes from pbjs, and the tables of
// methods.

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import {
  exportedTypes,
  parseContract,
  readContract,
  ruleProblems,
  writeCallTables,
  writeDeclarations,
  writeDomainTypes,
  writeMethodTables,
} from './contract.ts';

const protoFolder = path.join(import.meta.dirname, '..');
const domainFolder = path.join(protoFolder, '../lib/domain');

const handWritten = new Map<string, string>();
for (const module of (await readdir(domainFolder)).filter((name) => name.endsWith('.ts'))) {
  const source = await readFile(path.join(domainFolder, module), 'utf8');
  for (const name of exportedTypes(source)) handWritten.set(name, module);
}
const sources = ['objects.proto', 'web.proto'].map((name) => readFile(path.join(protoFolder, name), 'utf8'));
const objects = parseContract(await Promise.all(sources));
const domainTypes = writeDomainTypes(objects, handWritten);
await mkdir(path.join(domainFolder, 'generated'), { recursive: true });
await writeFile(path.join(domainFolder, 'generated/objects.ts'), domainTypes);

const generated = exportedTypes(domainTypes).map((name) => [name, 'generated/objects.ts'] as const);
const contract = await readContract(protoFolder);
const problems = ruleProblems(contract);
if (problems.length > 0) {
  console.error(
    `${problems.join('\n')}\nEach rpc needs the option (rule); see MethodRule in proto/callers.proto.`,
  );
  process.exit(1);
}
const declarations = writeDeclarations(contract, new Map([...handWritten, ...generated]));
await writeFile(path.join(protoFolder, 'generated/skep.d.ts'), declarations);
await writeFile(path.join(protoFolder, 'generated/services.ts'), writeMethodTables(contract));
await writeFile(path.join(protoFolder, 'generated/calls.ts'), writeCallTables(contract));
