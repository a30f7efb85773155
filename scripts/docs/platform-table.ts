/**
 * Renders the tables of ports and platforms in docs/reference/requirements.md.
 */

import { readFileSync } from 'node:fs'
import {
  type FlatValues,
  PLATFORMS,
  type Platform,
  SERVICE_ANNOTATIONS,
} from '../../src/k8s-commands/platforms/table.ts'
import { REQUIRED_CONNECTIONS } from '../../src/k8s-commands/preview/required-connections.ts'
import { type ReferencePage, ROOT, table } from './reference.ts'

export const REQUIREMENTS_PAGE = 'docs/reference/requirements.md'
const TABLE = /^\| Platform \|.*(?:\n\|.*)*/m
const PORT_TABLE = /^\| To \| Port \|.*(?:\n\|.*)*/m

const listed = (values: FlatValues): string =>
  Object.entries(values)
    .map(([path, value]) =>
      path.startsWith(SERVICE_ANNOTATIONS)
        ? `annotation \`${path.slice(SERVICE_ANNOTATIONS.length + 1).replaceAll('\\', '')}: "${value}"\``
        : `\`${path}=${value}\``,
    )
    .join(', ')

function row({
  name,
  recognizedBy,
  needs = [],
  loadBalancers,
  prerequisite,
  socketBalancer,
}: Platform): readonly string[] {
  const values = [
    ...needs.map((need) => `${listed(need.values)}, because ${need.reason}`),
    ...Object.entries(loadBalancers ?? {}).map(([kind, each]) => `${kind}: ${listed(each)}`),
  ]
  const task = socketBalancer ? `with ${socketBalancer.name}, ${socketBalancer.remedy}` : (prerequisite ?? '')
  return [name, recognizedBy, values.join('<br>'), task]
}

/** The rest of the page is written by hand. */
export function requirementsPage(): ReferencePage {
  const page = readFileSync(new URL(REQUIREMENTS_PAGE, ROOT), 'utf8')
  const generated = table(['Platform', 'Recognized by', 'Helm values', 'What you must do'], PLATFORMS.map(row))
  const ports = table(
    ['To', 'Port', 'From', 'Purpose'],
    REQUIRED_CONNECTIONS.map((each) => each.row),
  )
  return {
    text: page.replace(TABLE, () => generated).replace(PORT_TABLE, () => ports),
    problems: TABLE.test(page) && PORT_TABLE.test(page) ? [] : ['a table is missing'],
  }
}
