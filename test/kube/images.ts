/**
 * Images with real programs for the harness's clusters.
 */
import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const TOOL = `'${join(import.meta.dirname, '..', 'harness', 'image')}'`

/** An image, with the shell script that provides it. */
export interface TestImage {
  readonly tag: string
  /** Builds the image, and loads it into all clusters. */
  readonly load: string
}

/** Describes the image of a directory's Dockerfile. It is tagged by content, so that it is built once per machine. */
export function testImage(name: string, folder: string, context: string = folder): TestImage {
  const file = join(folder, 'Dockerfile')
  const tag = `${name}:${hash('sha256', readFileSync(file)).slice(0, 12)}`
  const build = `${TOOL} list | grep -qF ${tag} || flock ${TOOL} ${TOOL} build -t ${tag} -f "${file}" "${context}"`
  return { tag, load: `(${build}) && ${TOOL} load \${HANSE_KUBE_CONTEXTS//,/ } -- ${tag}` }
}

/** Redis, PostgreSQL and etcd. */
export const DATABASE_IMAGE = testImage('hanse-test-databases', join(import.meta.dirname, 'unchanged'))
