/**
 * Cluster peering: the connections with meshes that share no CA, primary or ACLs with this one.
 */
export {}
