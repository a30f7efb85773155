/**
 * Converts custom resources to config entries as the controller does, for the tests of other folders.
 */
import assert from 'node:assert/strict'
import type { ConfigEntry } from '#codec'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../definitions/custom-resources.ts'
import { buildDesiredConfigEntries } from '../definitions/desired-entries.ts'
import type { ServiceNaming } from '../definitions/naming.ts'

export function entryOfResource(object: CustomResourceObject, naming: ServiceNaming): ConfigEntry {
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === object.kind)!
  const { entries, rejection } = buildDesiredConfigEntries({ kind, object }, 'dc1', naming)
  assert.equal(rejection, undefined)
  return entries[0]!.entry!
}
