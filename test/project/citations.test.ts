/**
 * Checks that every citation refers to something in the repository, and shows on synthetic files that the check can
 * fail.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'
import { citationViolations } from './citations.ts'

const SELF = /^test\/project\/citations(\.test)?\.ts$/
const FOLDERS = ['src', 'ui', 'test', 'docs', 'bench', 'scripts']

test('every citation names a document section, test vector or source file that exists in the repository', () => {
  const files = FOLDERS.flatMap((folder) => [...readTree(folder, ['.ts', '.tsx', '.mjs', '.md'])])
  const tree = new Map(files.filter(([path]) => !SELF.test(path)))
  assert.deepEqual(citationViolations(tree, readTree('test/vectors', ['.json', '.jsonl', '.txt'])), [])
})

const RPC = '# RPC\n\n## 1. First byte\n\n## 10. Methods\n\n### ACL\n\n## 11. Replication\n'
const vectors = new Map([['test/vectors/http.json', '"area": "acl role"']])
const violations = (text: string, path = 'src/a.ts') =>
  citationViolations(
    new Map([
      ['docs/protocol/rpc.md', RPC],
      [path, text],
    ]),
    vectors,
  )

test('citationViolations() accepts sections, their headings, and areas of test vectors', () => {
  assert.deepEqual(violations(' * Source: docs/protocol/rpc.md §1 (bytes), §10 "ACL" and §11; RFC 5280 §4.'), [])
  assert.deepEqual(violations(' * Source: test/vectors/http.json "acl role".'), [])
  assert.deepEqual(violations('See rpc.md §10, and ../kubernetes.md. [All](rpc.md)', 'docs/protocol/gossip.md'), [])
  assert.deepEqual(violations('[The protocols](docs/protocol/rpc.md)', 'docs/get-started/quick-start.md'), [])
})

test('citationViolations() reports missing documents, sections, headings, test vectors and areas', () => {
  assert.deepEqual(violations('\n * Source: docs/protocol/dns.md §1.'), [
    'src/a.ts:2: there is no docs/protocol/dns.md',
  ])
  assert.deepEqual(violations(' * Source: docs/protocol/rpc.md.'), ['src/a.ts:1: names no section of rpc.md'])
  assert.deepEqual(violations(' * docs/protocol/rpc.md §1,\n * §12.'), ['src/a.ts:1: rpc.md has no §12'])
  assert.deepEqual(violations('docs/protocol/rpc.md §1 "ACL"'), ['src/a.ts:1: rpc.md has no §1 "ACL"'])
  assert.deepEqual(violations('test/vectors/dns.json'), ['src/a.ts:1: there is no test/vectors/dns.json'])
  assert.deepEqual(violations('test/vectors/http.json "kv"'), ['src/a.ts:1: test/vectors/http.json has no area "kv"'])
  assert.deepEqual(violations('as rpc.md §2 says', 'docs/protocol/gossip.md'), [
    'docs/protocol/gossip.md:1: rpc.md has no §2',
  ])
  assert.deepEqual(violations('## 1. Codec\n\nsee §2', 'docs/protocol/gossip.md'), [
    'docs/protocol/gossip.md:3: gossip.md has no §2',
  ])
})

test('citationViolations() reports comments that name a missing source file', () => {
  assert.deepEqual(violations('// a.ts and src/a.ts, see ./a.ts; the tables are keys*.ts'), [])
  assert.deepEqual(violations("import './gone.ts'"), [])
  assert.deepEqual(violations('/**\n * The rules are in gone.ts.\n */'), ['src/a.ts:2: there is no gone.ts'])
  assert.deepEqual(violations('// other/a.ts'), ['src/a.ts:1: there is no other/a.ts'])
  assert.deepEqual(violations('`src/gone.ts` does it.', 'docs/a.md'), ['docs/a.md:1: there is no src/gone.ts'])
})

test('citationViolations() reports sources that are not in the repository', () => {
  assert.deepEqual(violations(' * Source: RPC wire notes §4.'), ['src/a.ts:1: "wire notes" are not in the repository'])
  assert.deepEqual(violations(' * Source: HTTP recordings "kv".'), [
    'src/a.ts:1: "HTTP recordings" are not in the repository',
  ])
})
