/** The name of the Workload API's socket. It begins with dots, so that `*` matches only the secret files. */
export const WORKLOAD_SOCKET_NAME = '..spiffe.sock'

/** The variable by which SPIFFE software finds the Workload API. */
export const WORKLOAD_SOCKET_VARIABLE = 'SPIFFE_ENDPOINT_SOCKET'

export const workloadSocketUrl = (directory: string): string =>
  `unix://${directory.split('/').map(encodeURIComponent).join('/')}/${WORKLOAD_SOCKET_NAME}`
