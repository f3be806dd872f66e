/** Reports whether an absolute path is the folder, or lies below it. Links are not followed. */
export function isWithin(path: string, folder: string): boolean {
  const plain = (text: string) => `${text}/`.replace(/\/(\.?\/)+/g, '/');
  return plain(path).startsWith(plain(folder));
}

/** Returns the pattern with which restic, find or du match only this path. */
export function literalPattern(path: string): string {
  return path.replace(/[\\*?[]/g, '\\$&');
}

/** These belong to the system, but a folder in them may have the data of a service. */
const SYSTEM_FOLDER = /^\/(etc|root|tmp|usr(\/(s?bin|lib|local|share))?|var(\/(lib|log|tmp))?)?$/;
const SYSTEM_TREE = /^\/(boot|dev|proc|run|sys|var\/run|var\/lib\/skep)(\/|$)/;

export function isSystemPath(realPath: string): boolean {
  return SYSTEM_FOLDER.test(realPath) || SYSTEM_TREE.test(realPath);
}
