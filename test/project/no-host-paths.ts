/**
 * Host path check: project files must not depend on the machine where they were written.
 *
 * Rejects absolute paths of a developer's directories, and hosts of package registries (the lock file has integrity
 * hashes, and each user's own registry setting determines the source).
 */
import type { Tree } from './checkout.ts'
import { lineAt } from './source-text.ts'

/**
 * Working directories of developers and build machines. After a letter or a dot, the name is part of a longer path or a
 * URL.
 */
const WORK_FOLDERS = ['work', 'root', 'home', 'Users', 'workspace', 'builds']
const REGISTRY_HOSTS = [
  'registry.npmjs.org',
  'registry.yarnpkg.com',
  'npm.pkg.github.com',
  'files.pythonhosted.org',
  'deb.debian.org',
  'proxy.golang.org',
  'registry-1.docker.io',
]
const PATTERNS = [
  new RegExp(`(?<![\\w.}*-])/(?:${WORK_FOLDERS.join('|')})/[\\w.-]+`, 'g'),
  new RegExp(REGISTRY_HOSTS.map((host) => host.replaceAll('.', '\\.')).join('|'), 'g'),
]

/** This file and its test contain the patterns themselves. */
const SELF = /^test\/project\/no-host-paths(\.test)?\.ts$/

/**
 * @param tree - the project's text files
 * @param own - absolute paths on this machine that must not appear, such as the checkout's
 */
export function hostPathViolations(tree: Tree, own: readonly string[]): string[] {
  return [...tree]
    .filter(([path]) => !SELF.test(path))
    .flatMap(([path, text]) =>
      [
        ...PATTERNS.flatMap((pattern) =>
          [...text.matchAll(pattern)].map((match) => ({ at: match.index, what: match[0] })),
        ),
        ...own.filter((folder) => text.includes(folder)).map((folder) => ({ at: text.indexOf(folder), what: folder })),
      ].map(({ at, what }) => `${path}:${lineAt(text, at)}: "${what}" is specific to one machine or registry`),
    )
}
