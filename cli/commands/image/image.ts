import { type AddCommands, addCalledCommands, type CommandPart } from '../../command-parts.ts';

/** Commands that exist both at the top level and below `image`, as in Docker. */
const SHARED_PARTS: readonly CommandPart[] = [
  { names: ['pull'], load: async () => (await import('./transfer.ts')).addPull },
  { names: ['push'], load: async () => (await import('./transfer.ts')).addPush },
  { names: ['tag'], load: async () => (await import('./transfer.ts')).addTag },
  { names: ['save'], load: async () => (await import('./archives.ts')).addSave },
  { names: ['load'], load: async () => (await import('./archives.ts')).addLoad },
  { names: ['import'], load: async () => (await import('./archives.ts')).addImport },
  { names: ['history'], load: async () => (await import('./inspect.ts')).addHistory },
];

const PARTS: readonly CommandPart[] = [
  ...SHARED_PARTS,
  { names: ['build'], load: async () => (await import('../builder/build.ts')).addBuild },
  {
    names: ['ls', 'list'],
    load: async () => {
      const { addList } = await import('./inspect.ts');
      return (image, context) => addList(image.command('ls').alias('list'), context);
    },
  },
  { names: ['inspect'], load: async () => (await import('./inspect.ts')).addInspect },
  {
    names: ['rm', 'remove'],
    load: async () => {
      const { addRemove } = await import('./remove.ts');
      return (image, context) => addRemove(image, context, 'rm', ['remove']);
    },
  },
  { names: ['prune'], load: async () => (await import('./remove.ts')).addPrune },
  { names: ['verify'], load: async () => (await import('./inspect.ts')).addVerify },
];

const addImage: AddCommands = (program, context, words) =>
  addCalledCommands(PARTS, program.command('image').description('Manage images'), context, words);

export const IMAGE_PARTS: readonly CommandPart[] = [
  { names: ['image'], load: async () => addImage },
  ...SHARED_PARTS,
  {
    names: ['images'],
    load: async () => {
      const { addList } = await import('./inspect.ts');
      return (program, context) => addList(program.command('images'), context);
    },
  },
  {
    names: ['rmi'],
    load: async () => {
      const { addRemove } = await import('./remove.ts');
      return (program, context) => addRemove(program, context, 'rmi', []);
    },
  },
];
