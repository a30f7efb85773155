/**
 * Layering check: which folders may import which, and which may use process globals (time, randomness, environment).
 *
 * The order of `LAYERS` is the rule: a folder may import only from the folders above it, and only through their
 * index.ts (`#folder`). This rules out cycles between folders; relative imports within a folder must not form cycles
 * either.
 */
import { posix } from 'node:path'
import type { Tree } from './checkout.ts'
import { codeOnly, importsOf, lineAt, withoutComments } from './source-text.ts'

/** The layers, top to bottom. Every folder in src/ must be listed. */
export const LAYERS = [
  'base',
  'codec',
  'net',
  'client',
  'watch',
  'checks',
  'snapshot',
  'backup',
  'gossip',
  'store',
  'state',
  'cache',
  'acl',
  'ca',
  'mesh',
  'traffic',
  'endpoints',
  'proxy-watch',
  'troubleshoot',
  'federation',
  'peering',
  'xds',
  'proxy',
  'tunnel',
  'api',
  'agent',
  'kubernetes',
  'k8s-commands',
  'upgrade-checks',
  'local',
  'cli',
] as const

/** Imports that the order of the layers would allow, but that a folder or file must do without. Tests are exempt. */
export const FORBIDDEN_IMPORTS: readonly { readonly path: string; readonly layer: string; readonly reason: string }[] =
  [
    { path: 'src/agent/services/', layer: 'state', reason: 'a client agent runs local services, and has no tables' },
    {
      path: 'src/agent/leaf-cache.ts',
      layer: 'state',
      reason: 'a client agent runs the leaf cache, and has no tables',
    },
  ]

/** The layers of ui/. Files directly in ui/ may import from all of them. */
export const UI_LAYERS = [
  'server',
  'parts',
  'federation',
  'intentions',
  'services',
  'traffic',
  'nodes',
  'keys',
  'config',
  'access',
] as const

/** Time, randomness and the environment come from base/, so that tests can replace them. */
const PROCESS_GLOBALS: readonly { readonly name: string; readonly pattern: RegExp }[] = [
  { name: 'Date.now', pattern: /\bDate\s*\.\s*now\b/g },
  { name: 'new Date()', pattern: /\bnew\s+Date\s*(?:\(\s*\)|(?![\w\s(]))/g },
  { name: 'Math.random', pattern: /\bMath\s*\.\s*random\b/g },
  { name: 'performance.now', pattern: /\bperformance\s*\.\s*now\b/g },
  { name: 'process.hrtime', pattern: /\bprocess\s*\.\s*hrtime\b/g },
  { name: 'process.env', pattern: /\bprocess\s*\.\s*env\b/g },
]
/** Matches the same globals when they are destructured from an import or from the global object. */
const DESTRUCTURED =
  /\{[^{}]*\b(env|hrtime|now|random)\b[^{}]*\}\s*(?:from\s*['"]node:(?:process|perf_hooks)['"]|=\s*(?:process|performance|Date|Math)\b)/g

export interface GlobalException {
  /** A file, or a folder with a trailing slash. */
  readonly path: string
  readonly globals: readonly string[]
  readonly reason: string
}

export const GLOBAL_EXCEPTIONS: readonly GlobalException[] = [
  {
    path: 'src/base/',
    globals: PROCESS_GLOBALS.map(({ name }) => name),
    reason: 'provides the wrappers that other folders use',
  },
  { path: 'src/cli/', globals: ['process.env'], reason: 'the environment is part of the command line' },
  { path: 'src/local/', globals: ['process.env'], reason: 'passes the environment to the processes that it starts' },
]

/**
 * Lists all violations, as `path:line: problem`.
 *
 * @param tree - the sources of src/, test/ and bench/
 * @param dependencies - the packages that production code may import
 */
export function layerViolations(tree: Tree, dependencies: readonly string[]): string[] {
  return [
    ...[...tree].flatMap(([path, source]) => [
      ...nameViolations(path),
      ...importViolations(path, source, tree, dependencies),
      ...globalViolations(path, source),
    ]),
    ...cycles(tree),
  ]
}

/**
 * Lists the import violations in ui/. The UI runs in a browser and uses the HTTP API, so from src/ it may import only
 * types of `#client`. Its folders may import only from the folders above them in `UI_LAYERS`.
 *
 * @param packages - the packages that the web interface may import
 */
export function uiViolations(tree: Tree, packages: readonly string[]): string[] {
  const wrong = [...tree].flatMap(([path, source]) => {
    const types = new Set(
      [...source.matchAll(/^import type [^'"]+ from '#client'$/gm)].map(({ index, 0: text }) =>
        lineAt(source, index + text.length),
      ),
    )
    return importsOf(source)
      .filter(({ specifier, line }) => {
        if (specifier.startsWith('.')) return !tree.has(posix.join(posix.dirname(path), specifier))
        if (specifier === '#client') return !types.has(line)
        return !packages.some((name) => specifier === name || specifier.startsWith(`${name}/`))
      })
      .map(
        ({ specifier, line }) =>
          `${path}:${line}: imports "${specifier}": ui/ may import only its own files, browser packages and types of #client`,
      )
  })
  return [...wrong, ...[...tree].flatMap(([path, source]) => uiLayerViolations(path, source)), ...cycles(tree)]
}

function uiLayerViolations(path: string, source: string): string[] {
  const own = uiLayerOf(path)
  if (own === -1) return [`${path}: the folder is not in UI_LAYERS`]
  return importsOf(source)
    .filter(({ specifier }) => specifier.startsWith('.'))
    .filter(({ specifier }) => uiLayerOf(posix.join(posix.dirname(path), specifier)) > own)
    .map(({ specifier, line }) => `${path}:${line}: imports "${specifier}", which is below it in UI_LAYERS`)
}

/** Index of a file's folder in `UI_LAYERS`: past the end for files directly in ui/, and -1 for an unlisted folder. */
function uiLayerOf(path: string): number {
  const folder = posix.dirname(path).slice('ui/'.length)
  return folder === '' ? UI_LAYERS.length : (UI_LAYERS as readonly string[]).indexOf(folder)
}

/** Checks `imports` in package.json: each folder with an index.ts has a `#name` alias, and each alias is in LAYERS. */
export function aliasViolations(imports: Readonly<Record<string, unknown>>, folders: readonly string[]): string[] {
  const names = Object.keys(imports).map((key) => key.slice(1))
  return [
    ...names.filter((name) => !isLayer(name)).map((name) => `package.json: "#${name}" is not a folder of LAYERS`),
    ...names
      .filter((name) => imports[`#${name}`] !== `./src/${name}/index.ts`)
      .map((name) => `package.json: "#${name}" must be "./src/${name}/index.ts"`),
    ...folders.filter((name) => !names.includes(name)).map((name) => `package.json: "#${name}" is not in imports`),
  ]
}

const isLayer = (name: string): boolean => layerOf(name) !== -1
const layerOf = (name: string): number => (LAYERS as readonly string[]).indexOf(name)
const isTest = (path: string): boolean => !path.startsWith('src/') || /\.(test|suite)\.ts$/.test(path)
/** Code that only tests may import, from any folder: test support, and the fixtures in `testing/` folders. */
const isShared = (path: string): boolean => path.startsWith('test/support/') || path.includes('/testing/')
const folderOf = (path: string): string | undefined => (path.startsWith('src/') ? path.split('/')[1] : undefined)

function nameViolations(path: string): string[] {
  const folder = folderOf(path)
  if (folder === undefined) return []
  const found: string[] = []
  if (path.split('/').length < 3) found.push(`${path}: a source file belongs in a folder of src/`)
  else if (!isLayer(folder)) found.push(`${path}: the folder "${folder}" is not in LAYERS`)
  if (/(^|\/)(utils?|helpers?)\b[^/]*(\/|$)/.test(path))
    found.push(`${path}: use a specific name instead of "utils" or "helpers"`)
  if (path.endsWith('fixture.ts') && !isShared(path)) found.push(`${path}: a fixture belongs in a testing/ folder`)
  if (/^src\/[^/]+\/.+\/index\.ts$/.test(path))
    found.push(`${path}: only top-level folders of src/ may have an index.ts`)
  return found
}

function importViolations(path: string, source: string, tree: Tree, dependencies: readonly string[]): string[] {
  return importsOf(source).flatMap(({ specifier, line }) => {
    const wrong = importViolation(path, specifier, tree, dependencies)
    return wrong === undefined ? [] : [`${path}:${line}: imports "${specifier}": ${wrong}`]
  })
}

function importViolation(
  path: string,
  specifier: string,
  tree: Tree,
  dependencies: readonly string[],
): string | undefined {
  if (specifier.startsWith('.')) return relativeViolation(path, specifier, tree)
  if (specifier.startsWith('#')) return aliasViolation(path, specifier.slice(1))
  if (specifier.startsWith('node:') || isTest(path)) return undefined
  const isDependency = dependencies.some((name) => specifier === name || specifier.startsWith(`${name}/`))
  return isDependency ? undefined : 'it is not among the dependencies of package.json'
}

function relativeViolation(path: string, specifier: string, tree: Tree): string | undefined {
  const target = posix.join(posix.dirname(path), specifier)
  if (path === 'src/base/version.ts' && target === 'package.json') return undefined
  if ((isTest(path) || isShared(path)) && isShared(target))
    return tree.has(target) ? undefined : 'no such file (include the extension)'
  if (isShared(target)) return 'only tests and fixtures may import a fixture'
  if (folderOf(target) !== folderOf(path)) return 'import another folder through its index.ts, as "#folder"'
  if (!isTest(path) && /^src\/[^/]+\/index\.ts$/.test(target)) return 'a folder must not import its own index.ts'
  if (folderOf(target) !== undefined && !tree.has(target)) return 'no such file (include the extension)'
  return undefined
}

function aliasViolation(path: string, name: string): string | undefined {
  if (!isLayer(name)) return 'is not a folder of LAYERS'
  const own = folderOf(path)
  if (own === undefined) return undefined
  const forbidden = FORBIDDEN_IMPORTS.find((each) => each.layer === name && path.startsWith(each.path))
  if (forbidden && !isTest(path) && !isShared(path)) return forbidden.reason
  if (own === name) return isTest(path) ? undefined : 'a folder must not import its own index.ts'
  return layerOf(name) < layerOf(own) ? undefined : `"${name}" is below "${own}"`
}

function globalViolations(path: string, source: string): string[] {
  if (isTest(path)) return []
  const allowed = GLOBAL_EXCEPTIONS.filter((exception) =>
    exception.path.endsWith('/') ? path.startsWith(exception.path) : path === exception.path,
  ).flatMap((exception) => exception.globals)
  const code = codeOnly(source)
  const uses = PROCESS_GLOBALS.flatMap(({ name, pattern }) =>
    [...code.matchAll(pattern)].map((match) => ({ name, at: match.index })),
  )
  const destructured = [...withoutComments(source).matchAll(DESTRUCTURED)].map((match) => ({
    name: PROCESS_GLOBALS.find(({ name }) => name.endsWith(`.${match[1]}`))?.name ?? '',
    at: match.index,
  }))
  return [...uses, ...destructured]
    .filter(({ name }) => !allowed.includes(name))
    .map(
      ({ name, at }) =>
        `${path}:${lineAt(source, at)}: uses ${name}, which only base/ may use; use the clock or random source of base/`,
    )
}

/** Lists the import cycles between the files of a folder, each once. Type-only imports count too. */
function cycles(tree: Tree): string[] {
  const done = new Set<string>()
  const found: string[] = []
  const visit = (path: string, trail: readonly string[]): void => {
    const at = trail.indexOf(path)
    if (at !== -1) {
      found.push(`${path}: import cycle: ${[...trail.slice(at), path].map((file) => posix.basename(file)).join(' → ')}`)
      return
    }
    if (done.has(path)) return
    for (const { specifier } of importsOf(tree.get(path) ?? '')) {
      if (specifier.startsWith('.')) visit(posix.join(posix.dirname(path), specifier), [...trail, path])
    }
    done.add(path)
  }
  for (const path of tree.keys()) visit(path, [])
  return found
}
