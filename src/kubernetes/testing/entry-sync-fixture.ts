/**
 * The parts of the controller with which a test outside this folder syncs custom resources.
 */
export { KubeApi } from '../api/kube-api.ts'
export { ConfigEntrySync, reconcileConfigEntries } from '../controller/entries/config-entries.ts'
export { FINALIZER, MIGRATE_ANNOTATION } from '../controller/entries/entry-claims.ts'
export { MessageDeduplicator } from '../controller/repeat-filter.ts'
export { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../definitions/custom-resources.ts'
