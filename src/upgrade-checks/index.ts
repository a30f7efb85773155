/**
 * Warnings for an upgrade from the previous release. Each release replaces what this folder checks.
 */
export * from './kubernetes.ts'
export * from './machine.ts'
