/**
 * `npm run build`: bundles the release into `dist/` as plain JavaScript that needs only Node.
 *
 * The layout is the installed layout: `bin/hanse`, `lib/hanse/` (the entry points and lazily loaded chunks), and a
 * `package.json` for `npm install -g` and `npm pack`. Starting a server from the release takes half the CPU time of
 * starting it from source.
 *
 *   npm run build [-- --out DIRECTORY]
 *   npm run build -- --no-manual   without `docs/`, which the Dockerfile adds in a layer of its own
 *   npm run build -- --tarball     hanse-VERSION-linux-ARCH.tar.gz, which includes Node
 */
import { hash } from 'node:crypto'
import { copyFileSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { buildUi, UI_FOLDER } from './build-ui.mjs'
import { bundledPackages, cycloneDx, licenseTexts } from './bundled-packages.mjs'
import { ensurePackages } from './packages.mjs'
import { root } from './processes.mjs'
import { writeArchive } from './release/archive.mjs'
import { inTemporaryFolder } from './release/steps.mjs'

/** Entry points: the CLI, its worker threads, the cloud clients, the demo service of `hanse up`, and the regex engine. */
const ENTRIES = [
  'src/cli/main.ts',
  'src/gossip/gossip-thread.ts',
  'src/store/sqlite-thread.ts',
  'src/api/workers/worker-thread.ts',
  'src/backup/s3/s3-client.ts',
  'src/agent/cloud-join/cloud-client.ts',
  'src/local/demo-service.ts',
  'src/codec/regex/re2-engine.ts',
]
/**
 * grpc-js needs this package only for channelz and load reports. It is stubbed out, because V8 keeps all loaded source
 * in memory.
 */
const UNUSED_PACKAGE = /\/node_modules\/@grpc\/proto-loader\//
/** Files that are copied into the release unchanged. */
const COPIED = ['bin/hanse', 'scripts/node.sh', 'LICENSE', 'README.md']
const COPIED_FOLDERS = ['charts', 'examples', 'systemd']
/** Output directory of the bundle. It must be as deep as `src/cli/`, because modules refer to `../../bin/hanse`. */
const PROGRAM_FOLDER = 'lib/hanse'
/** Matches a reference to the entry point of a worker thread or child process. The build rewrites `.ts` to `.js`. */
const OWN_FILE = /new URL\('\.\/([a-z0-9-]+)\.ts', import\.meta\.url\)/g
/**
 * Non-ASCII characters, which the build escapes. A single one can make V8 store a whole file's source at two bytes per
 * character, which costs a server 2 MB. A character after a backslash is skipped, because escaping it would change its
 * meaning.
 */
const OTHER_CHARACTERS = /(?<!\\)[\u0080-\uffff]/g

/**
 * Gives `import('#mesh')` its own copy of the index, which has no state. Otherwise the index becomes a chunk, and every
 * static import from it loads all that the dynamic imports need.
 */
const LAZY_INDEXES = {
  name: 'lazy indexes',
  resolveId: {
    filter: { id: /^#(?:acl|backup|endpoints|mesh|state)$/ },
    handler: (name, _, { kind }) =>
      kind === 'dynamic-import' ? join(root, 'src', name.slice(1), 'lazy-index.ts') : null,
  },
  load: { filter: { id: /\/lazy-index\.ts$/ }, handler: (id) => readFileSync(join(dirname(id), 'index.ts'), 'utf8') },
}

/** Makes readBuildId() return a hash of the bundle. */
const BUILD_ID = {
  name: 'build ID',
  load: { filter: { id: /\/sharing\/build-id\.ts$/ }, handler: () => "export const readBuildId = () => '(build ID)'" },
  generateBundle(_, files) {
    const chunks = Object.values(files).filter(({ type }) => type === 'chunk')
    const id = hash('sha256', chunks.map(({ code }) => code).join())
    for (const chunk of chunks) chunk.code = chunk.code.replaceAll('(build ID)', id)
  },
}

/**
 * Builds the release, overwriting an earlier build. Processes started from that build keep running.
 *
 * @param {string} [out] - the output directory (default: `dist/`)
 * @param {{ hasManual?: boolean }} [options]
 * @returns {Promise<string>} the path of the `hanse` command
 */
export async function buildRelease(out = join(root, 'dist'), { hasManual = true } = {}) {
  const { rolldown } = await import('rolldown')
  const bundle = await rolldown({
    cwd: root,
    input: Object.fromEntries(ENTRIES.map((file) => [basename(file, '.ts'), file])),
    platform: 'node',
    // Modules in src/ have no side effects (see `treeshake`), so each entry point gets only the modules that it uses,
    // not all that an index.ts exports.
    checks: { ineffectiveChunkOptimization: false },
    transform: {
      define: { 'import.meta.main': 'require.main === module' },
      // The global `Buffer` is a getter that would run on every use.
      inject: { Buffer: ['node:buffer', 'Buffer'] },
    },
    treeshake: { moduleSideEffects: [{ test: /\/src\//, sideEffects: false }] },
    plugins: [
      LAZY_INDEXES,
      BUILD_ID,
      { name: 'entry point URLs', transform: { filter: { id: /\/src\/.*\.ts$/ }, handler: nameReleasedFiles } },
      { name: 'unused package', load: { filter: { id: UNUSED_PACKAGE }, handler: () => 'module.exports = {}' } },
      { name: 'ASCII only', generateBundle: (_, files) => Object.values(files).forEach(escapeCharacters) },
    ],
  })
  const { output } = await bundle.write({
    dir: join(out, PROGRAM_FOLDER),
    // In an ES module, importing 'node:http' evaluates all its lazy exports, including the WebSocket client, which
    // costs 0.08 s of CPU.
    format: 'cjs',
    entryFileNames: '[name].js',
    chunkFileNames: '[name]-[hash].js',
    comments: false,
  })
  await bundle.close()
  const ui = await buildUi([join(out, UI_FOLDER)])
  for (const file of COPIED) {
    mkdirSync(dirname(join(out, file)), { recursive: true })
    copyFileSync(join(root, file), join(out, file))
  }
  for (const folder of [...COPIED_FOLDERS, ...(hasManual ? ['docs'] : [])])
    mirror(join(root, folder), join(out, folder))
  writeFileSync(join(out, 'package.json'), `${JSON.stringify(releasePackage(), undefined, 2)}\n`)
  const packages = bundledPackages([...output.flatMap(({ moduleIds }) => moduleIds), ...ui])
  writeFileSync(join(out, 'LICENSES-OF-PACKAGES.txt'), licenseTexts(packages))
  writeFileSync(join(out, 'sbom.cdx.json'), `${JSON.stringify(cycloneDx(releasePackage(), packages), undefined, 2)}\n`)
  const written = new Set(output.map((chunk) => chunk.fileName))
  for (const file of readdirSync(join(out, PROGRAM_FOLDER))) {
    if (!written.has(file)) rmSync(join(out, PROGRAM_FOLDER, file))
  }
  return join(out, 'bin', 'hanse')
}

/**
 * Builds the archive for this machine's architecture.
 *
 * @returns {Promise<string>} the path of the archive, in the working directory
 */
async function buildTarball() {
  return await inTemporaryFolder(async (release) => {
    await buildRelease(release)
    return await writeArchive(release, process.arch, process.cwd())
  })
}

/** Copies a directory, and removes what only an earlier build had, which `npm pack` would otherwise ship. */
function mirror(from, to) {
  cpSync(from, to, { recursive: true })
  for (const file of readdirSync(to, { recursive: true })) {
    if (!existsSync(join(from, file))) rmSync(join(to, file), { recursive: true, force: true })
  }
}

function escapeCharacters(file) {
  if (file.type !== 'chunk') return
  file.code = file.code.replace(OTHER_CHARACTERS, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** Rewrites references to entry points to their bundled `.js` files. */
function nameReleasedFiles(source, path) {
  return source.replace(OWN_FILE, (_, name) => {
    if (ENTRIES.some((file) => basename(file, '.ts') === name)) return `new URL('./${name}.js', import.meta.url)`
    throw new Error(`"${relative(root, path)}" starts "${name}.ts": add it to ENTRIES in scripts/build.mjs`)
  })
}

/** Returns the release's package.json. It has no dependencies, because all packages are bundled. */
function releasePackage() {
  const { name, version, description, license, engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  return { name, version, description, license, engines, bin: { hanse: 'bin/hanse' } }
}

if (process.argv[1] === import.meta.filename) {
  const at = process.argv.indexOf('--out')
  await ensurePackages()
  const made = process.argv.includes('--tarball')
    ? await buildTarball()
    : await buildRelease(at === -1 ? undefined : resolve(process.argv[at + 1] ?? ''), {
        hasManual: !process.argv.includes('--no-manual'),
      })
  process.stdout.write(`${relative(process.cwd(), made)}\n`)
}
