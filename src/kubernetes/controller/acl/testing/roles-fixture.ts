/**
 * Lets the tests of other folders create the controller's access roles.
 */
export { reconcileAccessRoles } from '../access-roles.ts'
