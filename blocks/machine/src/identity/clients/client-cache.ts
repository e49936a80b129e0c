// An identity has one HTTP client for each server that it calls. This cache lets the garbage collector take the unused
// ones, so that calls to many short-lived nodes leave nothing behind.

/**
 * An application may change a client's settings, and keep no reference to it. So the clients of this many servers stay.
 */
const ALWAYS_KEPT = 1024

/** Returns the same client for a key while the application or a connection holds it. */
export function createClientCache<Client extends object>(): (key: string, create: () => Client) => Client {
  const clients = new Map<string, Pick<WeakRef<Client>, 'deref'>>()
  const collectedClients = new FinalizationRegistry<string>((key) => {
    // The key may have got a new client since then.
    if (clients.get(key)?.deref() === undefined) clients.delete(key)
  })
  return (key, create) => {
    const cachedClient = clients.get(key)?.deref()
    if (cachedClient !== undefined) return cachedClient
    const client = create()
    const reference = clients.size < ALWAYS_KEPT ? { deref: () => client } : new WeakRef(client)
    clients.set(key, reference)
    collectedClients.register(client, key)
    return client
  }
}
