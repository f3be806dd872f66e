// Routes and tasks see paths in one normal form, so that `//admin` or `/%61dmin` cannot avoid the route of `/admin`.

import { hexOf, quoted } from './syntax.ts';

/** Returns the path of a route or step with the escapes and slashes of a normal path. */
export function normalPath(path: string): string {
  return path
    .replaceAll(/%([0-9a-f]{2})|[^\w/.~!$&'()*+,;=:@[\]-]/giu, (text, digits: string | undefined) => {
      if (digits === undefined) return hexOf(text, '%');
      const character = String.fromCharCode(Number.parseInt(digits, 16));
      return /[\w.~-]/.test(character) ? character : text.toUpperCase();
    })
    .replaceAll(/\/+/g, '/');
}

/**
 * Returns a normal path as the most lenient servers read it: decoded twice, without parameters, without spaces and
 * control characters at the end of a name, and with all separators decoded.
 */
export function decodedPath(path: string): string {
  return path
    .replaceAll(/%25([0-9a-f]{2})/gi, (_, digits: string) => normalPath(`%${digits}`))
    .replaceAll(/;[^/]*/g, '')
    .replaceAll(/%([0-9A-F]{2})/g, (text, digits: string) => {
      const character = String.fromCharCode(Number.parseInt(digits, 16)).replace('\\', '/');
      return /[/!$&'()*+,=:@[\]]/.test(character) ? character : text;
    })
    .replaceAll(/(?:%[01][0-9A-F]|%20)+([^/]?)/g, (text, next: string) => (next === '' ? '' : text))
    .replaceAll(/\/\.(?=\/|$)/g, '/')
    .replaceAll(/\/+/g, '/');
}

/** Sets `txn.decoded` if `decodedPath` may change the path. Refuses a `..` that only the task would resolve. */
export const DECODED_PATH_LINES = [
  `http-request set-var(txn.decoded) path,lua.decoded_path if { path -m reg ${quoted(';|%(?:2[14-9A-CF]|3[ABD]|40|5[B-D]|(?:[01].|20)(?:/|$))')} }`,
  'http-request deny deny_status 400 if { var(txn.decoded) -m str invalid }',
];

/** Fits the paths that are not normal. Only these need the script, which is slower. */
const UNUSUAL = [
  String.raw`^(?!/)|//|/\.\.?(?:/|$)`,
  '%(?![0-9A-F]{2})|%(?:2[DE]|3[0-9]|[46][1-9A-F]|5[0-9AF]|7[0-9AE])',
  String.raw`[^\w/.~!$&'()*+,;=:@\[\]%-]`,
].join('|');

function isUnusual(sample: string): string {
  return `{ ${sample} -m reg ${quoted(UNUSUAL)} }`;
}

/** Makes the path of the request normal, and refuses it if it has an invalid escape. */
export const NORMAL_PATH_LINES = [
  `http-request set-var(txn.odd) path if ${isUnusual('path')}`,
  'http-request deny deny_status 400 if { var(txn.odd) -m found } !{ var(txn.odd),lua.normal_path -m beg / }',
  'http-request set-path %[var(txn.odd),lua.normal_path] if { var(txn.odd) -m found }',
];

/** Returns the lines that make a format string the path of the request, in normal form but for `kept` double slashes. */
export function setPathLines(
  format: string,
  condition: string,
  slashes: 'merged' | 'kept' = 'merged',
): readonly string[] {
  return [
    `http-request set-var-fmt(txn.next) ${format} if ${condition}`,
    `http-request set-var(txn.next) var(txn.next),lua.normal_path(${slashes}) if ${condition} ${isUnusual('var(txn.next)')}`,
    `http-request deny deny_status 400 if ${condition} !{ var(txn.next) -m beg / }`,
    `http-request set-path %[var(txn.next)] if ${condition}`,
  ];
}

/** Converts a path to what patterns see, like in Traefik: only reserved and control characters are still escaped. */
export const TO_READABLE = "regsub('%(?=[01]|2[13-9ABCF]|3[ABDF]|40|5[BD])','%25',g),url_dec";
export const READABLE_PATH = `path,${TO_READABLE}`;

export const PATH_SCRIPT = String.raw`local function escape(character)
  return string.format('%%%02X', character:byte())
end

local function unescape(digits)
  return string.char(tonumber(digits, 16))
end

local function normal_escape(digits)
  return unescape(digits):match('[%w_.~-]') or '%' .. digits:upper()
end

local function trim_name(name)
  local last = #name
  while last >= 3 and (name:find('^%%[01]', last - 2) or name:find('^%%20', last - 2)) do last = last - 3 end
  return name:sub(1, last)
end

core.register_converters('normal_path', function(path, slashes)
  if path:gsub('%%%x%x', ''):find('%', 1, true) then return 'invalid' end
  path = path:gsub('%%(%x%x)', normal_escape):gsub("[^%w_/.~!$&'()*+,;=:@%[%]%%-]", escape)
  local segments = {}
  for segment in path:gsub('/$', ''):gmatch(slashes == 'kept' and '/([^/]*)' or '[^/]+') do
    if segment == '..' then segments[math.max(1, #segments)] = nil
    elseif segment ~= '.' then segments[#segments + 1] = segment end
  end
  return '/' .. table.concat(segments, '/') .. (#segments > 0 and path:sub(-1) == '/' and '/' or '')
end)

core.register_converters('decoded_path', function(path)
  path = path:gsub('%%25(%x%x)', normal_escape)
  local separated = path:gsub('%%2F', '/'):gsub('%%5C', '/'):gsub('%%3B', ';'):gsub('[^/;]+', trim_name)
  if (separated .. '/'):find('/%.%.[/;]') then return 'invalid' end
  path = path:gsub(';[^/]*', ''):gsub('%%5C', '/'):gsub('%%(%x%x)', function(digits)
    return unescape(digits):match("[/!$&'()*+,=:@%[%]]")
  end)
  return (path:gsub('[^/]+', trim_name):gsub('/%.%f[/\0]', '/'):gsub('/+', '/'))
end)

local function decode(text)
  return (text:gsub('%+', ' '):gsub('%%(%x%x)', unescape))
end

-- Returns the values of a parameter, whose name is given in hex, with a line end before and after each.
core.register_fetches('query_values', function(txn, digits)
  local wanted, values = digits:sub(2):gsub('..', unescape), { '' }
  for pair in txn.sf:query():gmatch('[^&;]+') do
    local name, value = pair:match('^([^=]*)=?(.*)$')
    if decode(name) == wanted then values[#values + 1] = decode(value):gsub('[\0\n]', ' ') end
  end
  return table.concat(values, '\n') .. '\n'
end)
`;
