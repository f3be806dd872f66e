export interface SuggestedDockerfile {
  /** The file from which the kind was detected. */
  readonly because: string;
  readonly text: string;
}

const PYTHON_PROGRAMS = ['app.py', 'main.py', 'server.py', 'manage.py'];

function nodeText(hasLock: boolean): string {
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

function pythonText(program: string, hasRequirements: boolean): string {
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

const PAGES_TEXT = `FROM nginx:alpine
COPY . /usr/share/nginx/html
EXPOSE 80
`;

export function suggestDockerfile(names: readonly string[]): SuggestedDockerfile | undefined {
  const has = (name: string) => names.includes(name);
  if (has('package.json')) return { because: 'package.json', text: nodeText(has('package-lock.json')) };
  const program = PYTHON_PROGRAMS.find(has);
  if (program !== undefined) return { because: program, text: pythonText(program, has('requirements.txt')) };
  return has('index.html') ? { because: 'index.html', text: PAGES_TEXT } : undefined;
}
