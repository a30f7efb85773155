/**
 * Test records in schema version 1, whose keys were lower-cased with toLowerCase().
 */
import type { Content } from '#store'
import { checksTable, nodesTable, servicesTable } from './catalog-declarations.ts'
import { encodeRecord } from './records.ts'
import { check, node, service } from './test-state.ts'

/** A node with services, each with one check. */
export function earlierNode(name: string, services: readonly string[]): Content[] {
  const key = name.toLowerCase()
  return [
    { key: `nodes/${key}`, value: encodeRecord(nodesTable.shape, node(name), 0) },
    ...services.flatMap((id) => [
      { key: `services/${key}\0${id}`, value: encodeRecord(servicesTable.shape, service(id), 0) },
      {
        key: `checks/${key}\0${id}`,
        value: encodeRecord(checksTable.shape, check(name, id, { ServiceID: id }), 0),
      },
    ]),
  ]
}
