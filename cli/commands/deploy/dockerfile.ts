import { PRIVATE_SITE_FILES } from '../builder/static-site.ts';

export interface SuggestedDockerfile {
  /** The file that revealed the type of application, such as `package.json`. */
  readonly detectedFile: string;
  readonly text: string;
  /** The lines for `.dockerignore`. */
  readonly ignored: readonly string[];
}

const PRIVATE_FILES = ['**/.git', '**/.env', '**/.env.*'];
const PYTHON_PROGRAMS = ['app.py', 'main.py', 'server.py', 'manage.py'];

function nodeDockerfile(hasLock: boolean): string {
  return `FROM node:22-slim
WORKDIR /app
COPY package*.json ./
RUN npm ${hasLock ? 'ci' : 'install'} --omit=dev
COPY . .
ENV NODE_ENV=production PORT=8080
EXPOSE 8080
USER node
CMD ["npm", "start"]
`;
}

function pythonDockerfile(program: string, hasRequirements: boolean): string {
  const command =
    program === 'manage.py'
      ? '["python", "manage.py", "runserver", "0.0.0.0:8080"]'
      : `["python", "${program}"]`;
  return `FROM python:3.13-slim
WORKDIR /app
${hasRequirements ? 'COPY requirements.txt ./\nRUN pip install --no-cache-dir -r requirements.txt\n' : ''}COPY . .
ENV PYTHONUNBUFFERED=1 PORT=8080
EXPOSE 8080
CMD ${command}
`;
}

const STATIC_SITE_DOCKERFILE = `FROM nginx:alpine
COPY . /usr/share/nginx/html
EXPOSE 80
`;

export function suggestDockerfile(names: readonly string[]): SuggestedDockerfile | undefined {
  const has = (name: string) => names.includes(name);
  if (has('package.json'))
    return {
      detectedFile: 'package.json',
      text: nodeDockerfile(has('package-lock.json')),
      ignored: PRIVATE_FILES,
    };
  const program = PYTHON_PROGRAMS.find(has);
  if (program !== undefined)
    return {
      detectedFile: program,
      text: pythonDockerfile(program, has('requirements.txt')),
      ignored: PRIVATE_FILES,
    };
  return has('index.html')
    ? { detectedFile: 'index.html', text: STATIC_SITE_DOCKERFILE, ignored: PRIVATE_SITE_FILES }
    : undefined;
}
