import { SkepError } from '../../../lib/errors.ts';
import { stackOf } from '../../../lib/text/labels.ts';
import { readComposed } from '../../../stack/read-stack.ts';
import { entriesOf, textOf, valueAt } from '../../../stack/text/tree.ts';
import type { Context } from '../../context.ts';
import { composeRequest, readStackFiles, type StackFiles } from '../stack/read-files.ts';

/**
 * Returns `name:` of the stack file; undefined without one. Earlier releases used the name of the folder regardless, so
 * this throws if such a stack exists: a second one would start with empty volumes.
 */
export async function nameInStackFile(
  context: Context,
  files: StackFiles,
  folderName: string,
): Promise<string | undefined> {
  const request = composeRequest(context, files);
  const { content } = await readStackFiles(context, (contents) => {
    const answer = readComposed(request, contents);
    // The deploy reads the files again, and prints the warnings.
    return answer.result === undefined ? answer : { ...answer, findings: [] };
  });
  const name = textOf(valueAt(content, 'name'))?.toLowerCase() || undefined;
  if (name === undefined || name === folderName) return name;
  const { services } = await context.control().listServices({});
  if (services.some((service) => stackOf(service) === name)) return name;
  const earlierNames = entriesOf(valueAt(content, 'services')).map(([key]) => `${folderName}_${key}`);
  const earlier = services.find(({ spec }) => earlierNames.includes(spec.name));
  if (earlier === undefined) return name;
  throw new SkepError(
    'FAILED_PRECONDITION',
    `the file names the stack ${name}, but ${earlier.spec.name} may be an earlier deploy of this folder`,
    { help: `use --name ${folderName} to update that stack, or --name ${name} to create another one` },
  );
}
