/**
 * Builds the web interface from `ui/` into `ui/built/`, which servers serve both from a checkout and from a release.
 *
 * The output is index.html and its assets: the main script, lazily loaded chunks, a style sheet, the font and the
 * icons. Asset names contain a content hash.
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './processes.mjs'

export const UI_FOLDER = 'ui/built'
/** The Latin subset of the variable font. Other scripts fall back to system fonts. */
const TYPEFACE = 'node_modules/@fontsource-variable/inter/files/inter-latin-wght-normal.woff2'

/**
 * Builds the web interface and removes stale assets. Writes only changed files, so running servers can keep serving
 * during a build.
 *
 * @param {string[]} [folders] - additional output directories
 * @returns {Promise<string[]>} the input files, used to collect licenses
 */
export async function buildUi(folders = []) {
  const { rolldown } = await import('rolldown')
  const bundle = await rolldown({
    cwd: root,
    input: 'ui/main.tsx',
    platform: 'browser',
    transform: { target: 'es2022' },
  })
  const { output } = await bundle.generate({
    format: 'es',
    minify: true,
    comments: false,
    chunkFileNames: '[name]-[hash].js',
  })
  await bundle.close()
  const [script, ...later] = output
  // A chunk would import the main script by its unhashed name, which would run it a second time.
  const again = later.find(({ imports }) => imports.includes(script.fileName))
  if (again) throw new Error(`lazily loaded chunk "${again.fileName}" must not import the main script`)

  const files = new Map(later.map(({ fileName, code }) => [fileName, code]))
  let [page, style] = [read('index.html'), readStyle()]
  const add = (name, content) => {
    const hash = createHash('sha256').update(content).digest('hex').slice(0, 12)
    const hashed = name.replace('.', `-${hash}.`)
    files.set(hashed, content)
    page = page.replace(`"${name}"`, `"/ui/assets/${hashed}"`)
    style = style.replace(`"${name}"`, `"${hashed}"`)
  }
  add('inter.woff2', readFileSync(join(root, TYPEFACE)))
  add('arrow.svg', read('arrow.svg'))
  add('style.css', style)
  add('main.js', script.code)
  add('icon.svg', read('icon.svg'))
  for (const folder of [join(root, UI_FOLDER), ...folders]) write(folder, page, files)
  return [...output.flatMap(({ moduleIds }) => moduleIds), join(root, TYPEFACE)].filter((file) => file.startsWith(root))
}

function write(folder, page, files) {
  const assets = join(folder, 'assets')
  mkdirSync(assets, { recursive: true })
  for (const [name, content] of files) writeChanged(join(assets, name), content)
  writeChanged(join(folder, 'index.html'), page)
  for (const name of readdirSync(assets)) if (!files.has(name)) rmSync(join(assets, name))
}

/** Concatenates the style sheets. base.css comes first, so that the others can override it. */
function readStyle() {
  const names = readdirSync(join(root, 'ui', 'style')).filter((name) => name !== 'base.css')
  return ['base.css', ...names.sort()].map((name) => read(join('style', name))).join('\n')
}

function read(name) {
  return readFileSync(join(root, 'ui', name), 'utf8')
}

function writeChanged(path, content) {
  if (!existsSync(path) || !readFileSync(path).equals(Buffer.from(content))) writeFileSync(path, content)
}
