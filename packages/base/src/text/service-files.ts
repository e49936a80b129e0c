// The names of the files that a task gets for its service. The secrets place them, and an identity renews and reads them.

// Specification: files of a service
// - `service.pem`: the key as PKCS #8 and then the chain, both in PEM. So one read gets a matching pair
// - `service-ca.pem`: the service roots in PEM, which are two during a rotation
// - `service-evictions`: the nodes that the worker refuses, as the result of `encodeEvictionView`, with 0 as `sequence`
//   and `validUntil`. A host of the pure functions writes the JSON of `trust.evictions` instead. Only `openService`
//   reads it
export const SERVICE_PAIR_FILE = 'service.pem'
export const SERVICE_ROOTS_FILE = 'service-ca.pem'
export const SERVICE_EVICTIONS_FILE = 'service-evictions'
export const SERVICE_FILES: readonly string[] = [SERVICE_PAIR_FILE, SERVICE_ROOTS_FILE, SERVICE_EVICTIONS_FILE]
