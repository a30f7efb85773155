/**
 * `hanse help` still finds each page and section that a release had, or that its messages and alerts cite.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { anchorOf } from '#base'
import { root } from '../project/checkout.ts'
import { withoutBlocks } from '../project/links.ts'
import { SINCE_0_5 } from './released.ts'

const { readManual }: { readManual(address: string): string } = await import(`${root}/src/cli/manual.ts`)
const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' })

// 0.5.0 is the first release that contains the manual.
for (const release of SINCE_0_5) {
  test(`every address of the manual of ${release} leads to a text`, () => {
    const pages =
      git('ls-tree', '-r', '--name-only', release, 'docs').match(/^docs\/(?!decisions\/).*\.(md|yaml|json)$/gm) ?? []
    assert.ok(pages.length > 80)
    const addresses = pages.flatMap((page) => {
      const text = page.endsWith('.md') ? withoutBlocks(git('show', `${release}:${page}`)) : ''
      return [page, ...[...text.matchAll(/^#+ (.+)$/gm)].map(([, title = '']) => `${page}#${anchorOf(title)}`)]
    })
    const lost = addresses.filter((address) => {
      try {
        return readManual(address) === ''
      } catch {
        return true
      }
    })
    assert.deepEqual(lost, [], 'add them to docs/moved.txt')
  })
}
