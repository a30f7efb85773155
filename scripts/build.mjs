/**
 * `npm run build`: the release in `dist/`, plain JavaScript that needs Node and no other package.
 *
 * It is laid out as it is installed: `bin/hanse`, `lib/hanse/` (the program, its threads, and what commands load when they
 * are called), and a `package.json` with which `npm install -g` and `npm pack` take it. A server starts from it with half
 * of the work that it needs from source.
 *
 *   npm run build [-- --out FOLDER]
 *   npm run build -- --tarball     hanse-VERSION-linux-ARCH.tar.gz, with its own Node, for machines that have none
 */
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { buildUi, UI_FOLDER } from './build-ui.mjs'
import { bundledPackages, cycloneDx, licenseTexts } from './bundled-packages.mjs'
import { ensurePackages } from './packages.mjs'
import { capture, root } from './processes.mjs'

/** Files that start on their own: the program, its threads, the service that `hanse up` shows, and the regex engine. */
const ENTRIES = [
  'src/cli/main.ts',
  'src/gossip/thread.ts',
  'src/store/sqlite-thread.ts',
  'src/api/readers/reader-thread.ts',
  'src/local/demo-service.ts',
  'src/codec/re2-engine.ts',
]
/** The gRPC library loads this only to serve its statistics and reports of load. A server would keep its text in memory. */
const UNUSED_PACKAGE = /\/node_modules\/@grpc\/proto-loader\//
/** What of the checkout the release has as it is; `docs/` and the tests stay out. */
const COPIED = ['bin/hanse', 'scripts/node.sh', 'LICENSE', 'README.md']
const COPIED_FOLDERS = ['charts', 'systemd']
/** Where the program is within the release: as deep as `src/cli/`, because modules find `bin/hanse` by `../../bin/hanse`. */
const PROGRAM_FOLDER = 'lib/hanse'
/** A module names the file of a thread or a process by this; the release has it under the same name as JavaScript. */
const OWN_FILE = /new URL\('\.\/([a-z0-9-]+)\.ts', import\.meta\.url\)/g
/**
 * V8 keeps the text of the program, in two bytes for each character of a file where one byte is not enough for all: 2 MB of
 * a server. What follows a backslash would mean something else as an escape.
 */
const OTHER_CHARACTERS = /(?<!\\)[\u0080-\uffff]/g

/**
 * Writes the release over what a folder has of an earlier one; programs that run from it go on.
 *
 * @param {string} [out] - the folder, `dist/` where none is given
 * @returns {Promise<string>} the path of the `hanse` command in it
 */
export async function buildRelease(out = join(root, 'dist')) {
  const { rolldown } = await import('rolldown')
  const bundle = await rolldown({
    cwd: root,
    input: Object.fromEntries(ENTRIES.map((file) => [basename(file, '.ts'), file])),
    platform: 'node',
    // Modules here only define things, so a program has those alone that it uses, however a folder's index.ts lists more.
    checks: { ineffectiveChunkOptimization: false },
    transform: {
      define: { 'import.meta.main': 'require.main === module' },
      // The global one is a getter, which is called at each use.
      inject: { Buffer: ['node:buffer', 'Buffer'] },
    },
    treeshake: { moduleSideEffects: [{ test: /\/src\//, sideEffects: false }] },
    plugins: [
      { name: 'own files', transform: { filter: { id: /\/src\/.*\.ts$/ }, handler: nameReleasedFiles } },
      { name: 'unused package', load: { filter: { id: UNUSED_PACKAGE }, handler: () => 'module.exports = {}' } },
      { name: 'plain characters', generateBundle: (_, files) => Object.values(files).forEach(escapeCharacters) },
    ],
  })
  const { output } = await bundle.write({
    dir: join(out, PROGRAM_FOLDER),
    // As a module, `import … from 'node:http'` would load all that it can do, with a WebSocket client: 0.08 s of CPU.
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
  for (const folder of COPIED_FOLDERS) cpSync(join(root, folder), join(out, folder), { recursive: true })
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
 * Packs the release together with the Node that it runs on.
 *
 * @returns {Promise<string>} the path of the archive, in the working directory
 */
export async function buildTarball() {
  const node = join('node_modules', `node-linux-${process.arch}`, 'bin', 'node')
  if (!existsSync(join(root, node))) throw new Error(`cannot pack "${node}": npm has no Node for this platform`)
  const staging = mkdtempSync(join(tmpdir(), 'hanse-tarball-'))
  try {
    const { name, version } = releasePackage()
    const folder = `${name}-${version}`
    await buildRelease(join(staging, folder))
    cpSync(join(root, node), join(staging, folder, node))
    const archive = resolve(`${folder}-linux-${process.arch}.tar.gz`)
    const { code, output } = await capture('tar', ['--owner=0', '--group=0', '-czf', archive, '-C', staging, folder])
    if (code !== 0) throw new Error(`tar ended with ${code}: ${output}`)
    return archive
  } finally {
    rmSync(staging, { recursive: true, force: true })
  }
}

function escapeCharacters(file) {
  if (file.type !== 'chunk') return
  file.code = file.code.replace(OTHER_CHARACTERS, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** Makes the names of files that start on their own lead into the release. */
function nameReleasedFiles(source, path) {
  return source.replace(OWN_FILE, (_, name) => {
    if (ENTRIES.some((file) => basename(file, '.ts') === name)) return `new URL('./${name}.js', import.meta.url)`
    throw new Error(`"${relative(root, path)}" starts "${name}.ts": add it to ENTRIES in scripts/build.mjs`)
  })
}

/** What npm has to know of the release: all packages are in it, but for the Node that it runs on. */
function releasePackage() {
  const { name, version, description, license, engines, optionalDependencies } = JSON.parse(
    readFileSync(join(root, 'package.json'), 'utf8'),
  )
  return { name, version, description, license, engines, bin: { hanse: 'bin/hanse' }, optionalDependencies }
}

if (process.argv[1] === import.meta.filename) {
  const at = process.argv.indexOf('--out')
  await ensurePackages()
  const made = process.argv.includes('--tarball')
    ? await buildTarball()
    : await buildRelease(at === -1 ? undefined : resolve(process.argv[at + 1] ?? ''))
  process.stdout.write(`${relative(process.cwd(), made)}\n`)
}
