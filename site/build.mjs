/**
 * `npm run site [-- --out DIRECTORY]`: builds the manual as a static site, by default in `site/built/`.
 *
 * The site mirrors the repository's paths. It has only relative links and classic scripts, so it also works from the file system.
 */
import { cpSync, existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, posix, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import Eleventy from '@11ty/eleventy'
import { rolldown } from 'rolldown'
import { root } from '../scripts/processes.mjs'
import { FOR_CONTRIBUTORS, headingsOf, passagesOf } from '../src/cli/manual-passages.ts'
import { htmlPathOf } from './addresses.ts'
import { adaptMarkdown } from './markdown.mjs'

const INDEX = 'docs/README.md'
const OTHER_USER_PAGES = ['README.md', 'SECURITY.md', 'CHANGELOG.md', 'charts/hanse/README.md']
const OTHER_CONTRIBUTOR_PAGES = [
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  'bench/README.md',
  'test/README.md',
  'test/harness/README.md',
]
const NOT_SEARCHED = [INDEX, 'CHANGELOG.md', ...OTHER_CONTRIBUTOR_PAGES]
const ASSETS = {
  'style.css': 'site/style.css',
  'icon.svg': 'ui/icon.svg',
  'inter.woff2': 'node_modules/@fontsource-variable/inter/files/inter-latin-wght-normal.woff2',
  'inter.LICENSE.txt': 'node_modules/@fontsource-variable/inter/LICENSE',
  'minisearch.LICENSE.txt': 'node_modules/minisearch/LICENSE.txt',
}

const read = (path) => readFileSync(join(root, path), 'utf8')
const plain = (title) => title.replaceAll('`', '')

/** Reads the navigation from the index: its headings are the parts and groups, and its list items the pages. */
function readNavigation() {
  const parts = []
  for (const [, marks, heading, title, link] of read(INDEX).matchAll(/^(?:(##+) (.+)|- \[(.+?)\]\((.+?)\))/gm)) {
    if (marks === '##') parts.push({ title: heading, entries: [] })
    else parts.at(-1).entries.push(marks ? { title: heading } : { title: plain(title), path: posix.join('docs', link) })
  }
  return parts
}

/** Returns what the layout shows around a page. */
function describePage(path, markdown, navigation) {
  const toRoot = '../'.repeat(path.split('/').length - 1)
  const linkTo = (entry) => entry && { ...entry, href: entry.path && toRoot + htmlPathOf(entry.path) }
  const [first, ...headings] = headingsOf(markdown)
  const siblings = navigation.map(({ entries }) => entries.filter((entry) => entry.path))
  const ofPart = siblings.find((entries) => entries.some((entry) => entry.path === path)) ?? []
  const at = ofPart.findIndex((entry) => entry.path === path)
  return {
    path,
    toRoot,
    title: plain(first.title),
    sections: headings.filter(({ depth }) => depth === 2).map((each) => ({ ...each, title: plain(each.title) })),
    parts: navigation.map(({ title, entries }, index) => ({
      title,
      entries: entries.map(linkTo),
      isOpen: at >= 0 ? siblings[index] === ofPart : index === 0,
    })),
    previous: linkTo(ofPart[at - 1]),
    next: linkTo(ofPart[at + 1]),
  }
}

async function buildSite(out) {
  const pages = [...globSync('docs/**/*.md', { cwd: root }), ...OTHER_USER_PAGES, ...OTHER_CONTRIBUTOR_PAGES].sort()
  const files = globSync('docs/**/*.{svg,png,yaml,json}', { cwd: root })
  const navigation = readNavigation()
  const eleventy = new Eleventy('site', out, {
    quietMode: true,
    configPath: false,
    config(config) {
      config.setTemplateFormats('md')
      config.setLayoutsDirectory('layouts')
      config.addGlobalData('version', JSON.parse(read('package.json')).version)
      config.amendLibrary('md', (library) => adaptMarkdown(library, new Set([...pages, ...files])))
      for (const path of pages) {
        const markdown = read(path)
        config.addTemplate(path, markdown, {
          ...describePage(path, markdown, navigation),
          layout: 'page.njk',
          permalink: htmlPathOf(path),
          // Pages show Helm's templates, which look like Eleventy's.
          templateEngineOverride: 'md',
        })
      }
    },
  })
  await eleventy.write()
  for (const file of files) cpSync(join(root, file), join(out, file))
  for (const [name, source] of Object.entries(ASSETS)) cpSync(join(root, source), join(out, 'assets', name))
  const passages = pages
    .filter((path) => !FOR_CONTRIBUTORS.test(path) && !NOT_SEARCHED.includes(path))
    .flatMap((path) => passagesOf(path, read(path)))
  writeFileSync(join(out, 'assets/passages.js'), `globalThis.passages = ${JSON.stringify(passages)}\n`)
  const bundle = await rolldown({ input: join(root, 'site/browser.ts'), platform: 'browser' })
  await bundle.write({ file: join(out, 'assets/site.js'), format: 'iife', minify: true })
  await bundle.close()
}

const { values } = parseArgs({ options: { out: { type: 'string' } } })
const out = resolve(values.out ?? join(root, 'site/built'))
if (values.out === undefined && existsSync(out)) rmSync(out, { recursive: true })
// Eleventy resolves its directories against the working directory.
process.chdir(root)
await buildSite(out)
process.stdout.write(`${join(out, 'index.html')}\n`)
