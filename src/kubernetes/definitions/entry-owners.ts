/**
 * The names under which clusters own config entries. The servers use the same ones.
 */
export { datacenterOfOwner, isNamedOwner, isVacantOwner, ownerNameOf, vacantOwnerIn } from '#mesh'
