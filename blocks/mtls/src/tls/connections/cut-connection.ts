// Closes a connection at once, in the way that its HTTP client needs to report a failure.

interface Destroyable {
  destroy: (error?: Error) => unknown
}

/** The connections of `undici`, which `hot-dispatcher.ts` adds. Each has a listener for errors. */
export const undiciConnections: WeakSet<Destroyable> = new WeakSet<Destroyable>()

/**
 * Destroys a connection. Only `undici` gets an error. Without one, it takes a partial response for a whole one, and its
 * HTTP/2 client throws in an event handler. With any other code, it fails waiting requests, and retries nothing.
 */
export function cutConnection(connection: Destroyable): void {
  if (undiciConnections.has(connection))
    connection.destroy(Object.assign(new Error('the identity has closed this connection'), { code: 'UND_ERR_SOCKET' }))
  else connection.destroy()
}
