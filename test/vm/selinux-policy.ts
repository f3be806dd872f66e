// An SELinux policy for the test machine, in the language of `secilc`. It only restricts containers: they can use their
// own files and read those of the kernel. Every process has the permissions that the policy does not mention.

const CATEGORIES = 1_024;

/** The initial security identifiers of the kernel, in the order of their numbers. */
const SIDS = [
  ...['kernel', 'security', 'unlabeled', 'fs', 'file', 'file_labels', 'init', 'any_socket', 'port', 'netif'],
  ...['netmsg', 'node', 'igmp_packet', 'icmp_socket', 'tcp_socket', 'sysctl_modprobe', 'sysctl', 'sysctl_fs'],
  ...['sysctl_kernel', 'sysctl_net', 'sysctl_net_unix', 'sysctl_vm', 'sysctl_dev', 'kmod', 'policy'],
  ...['scmp_packet', 'devnull'],
];

const FILE = 'read write open execute entrypoint relabelfrom relabelto';
const CLASSES: Readonly<Record<string, string>> = {
  process: 'transition dyntransition',
  fd: 'use',
  file: FILE,
  dir: `${FILE} search add_name remove_name`,
  lnk_file: FILE,
  chr_file: FILE,
  fifo_file: FILE,
};

/** Types of files on file systems that store labels. */
const STORED = { node_file_t: ['ext4', 'overlay'] };
/** Types of files whose label depends on the process that creates them. */
const CREATED = { tmpfs_t: ['tmpfs', 'devtmpfs', 'devpts', 'mqueue', 'hugetlbfs'] };
/** Types of all files of a file system. */
const FIXED = {
  kernel_file_t: ['proc', 'sysfs', 'cgroup', 'cgroup2', 'nsfs', 'selinuxfs', 'securityfs', 'bpf'],
};

const RANGE = '((s0) (s0))';
const FILE_CONTEXT = (type: string): string => `(system_u object_r ${type} ${RANGE})`;
/** The process that starts containers has the highest level, with all categories. */
const KERNEL_CONTEXT = '(system_u system_r kernel_t ((s0) (s0 (range c0 c1023))))';

function fileSystems(): readonly string[] {
  const use = (kind: string, names: Readonly<Record<string, readonly string[]>>) =>
    Object.entries(names).flatMap(([type, own]) =>
      own.map((name) => `(fsuse ${kind} ${name} ${FILE_CONTEXT(type)})`),
    );
  return [
    ...use('xattr', STORED),
    ...use('trans', CREATED),
    ...['pipefs', 'sockfs'].map((name) => `(fsuse task ${name} ${FILE_CONTEXT('kernel_file_t')})`),
    ...FIXED.kernel_file_t.map((name) => `(genfscon ${name} "/" ${FILE_CONTEXT('kernel_file_t')})`),
  ];
}

export function policyText(): string {
  const categories = Array.from({ length: CATEGORIES }, (_, number) => `c${number}`);
  const types = [
    'kernel_t',
    'container_t',
    'container_file_t',
    'container_ro_file_t',
    'node_file_t',
    'tmpfs_t',
    'kernel_file_t',
  ];
  const classes = Object.entries(CLASSES);
  const allow = (source: string, target: string, names = Object.keys(CLASSES)) =>
    names.map((name) => `(allow ${source} ${target} (${name} (${CLASSES[name]})))`);
  const layers = ['file', 'dir', 'lnk_file'].map(
    (name) => `(allow container_t container_ro_file_t (${name} (read open execute entrypoint)))`,
  );
  const kernelFiles = ['file', 'dir', 'lnk_file'].map(
    (name) => `(allow container_t kernel_file_t (${name} (read open search)))`,
  );
  return [
    '(handleunknown allow)',
    '(policycap nnp_nosuid_transition)',
    '(mls true)',
    ...classes.map(([name, permissions]) => `(class ${name} (${permissions}))`),
    `(classorder (${classes.map(([name]) => name).join(' ')}))`,
    ...SIDS.map((name) => `(sid ${name})`),
    `(sidorder (${SIDS.join(' ')}))`,
    '(sensitivity s0)',
    '(sensitivityorder (s0))',
    ...categories.map((name) => `(category ${name})`),
    `(categoryorder (${categories.join(' ')}))`,
    '(sensitivitycategory s0 (range c0 c1023))',
    '(user system_u)',
    '(role system_r)',
    '(role object_r)',
    ...types.map((type) => `(type ${type})`),
    ...types.flatMap((type) => ['system_r', 'object_r'].map((role) => `(roletype ${role} ${type})`)),
    ...['system_r', 'object_r'].map((role) => `(userrole system_u ${role})`),
    '(userlevel system_u (s0))',
    '(userrange system_u ((s0) (s0 (range c0 c1023))))',
    ...SIDS.map(
      (name) => `(sidcontext ${name} ${name === 'file' ? FILE_CONTEXT('node_file_t') : KERNEL_CONTEXT})`,
    ),
    ...fileSystems(),
    '(typeattribute anything)',
    '(typeattributeset anything (all))',
    ...allow('kernel_t', 'anything'),
    ...allow('container_t', 'container_file_t'),
    ...allow('container_t', 'container_t'),
    ...layers,
    ...allow('container_t', 'kernel_t', ['fd', 'fifo_file']),
    ...kernelFiles.map((rule) => (rule.includes('(dir ') ? rule : rule.replace(' search', ''))),
    // A process can access files with its own level or a lower one.
    ...['file', 'dir', 'lnk_file'].map(
      (name) => `(mlsconstrain (${name} (read write open)) (or (dom h1 h2) (eq t1 kernel_t)))`,
    ),
    // A new file gets the level of its folder.
    ...['file', 'dir', 'lnk_file'].map((name) => `(defaultrange ${name} target low)`),
    '',
  ].join('\n');
}
