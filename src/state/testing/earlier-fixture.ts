/**
 * Test records in schema version 1, whose keys were lower-cased with toLowerCase().
 */
import type { KeyValueRecord } from '#store'
import { checksTable, nodesTable, servicesTable } from '../catalog/catalog-declarations.ts'
import { encodeRecord } from '../records.ts'
import { check, node, service } from './test-state.ts'

/** A node with services, each with one check. */
export function earlierNode(name: string, services: readonly string[]): KeyValueRecord[] {
  const key = name.toLowerCase()
  return [
    { key: `nodes/${key}`, value: encodeRecord(nodesTable.schema, node(name), 0) },
    ...services.flatMap((id) => [
      { key: `services/${key}\0${id}`, value: encodeRecord(servicesTable.schema, service(id), 0) },
      {
        key: `checks/${key}\0${id}`,
        value: encodeRecord(checksTable.schema, check(name, id, { ServiceID: id }), 0),
      },
    ]),
  ]
}
