/**
 * What the upgrade from the previous release changes on a machine.
 */
export {}
