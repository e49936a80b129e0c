import { copyWithKeys } from '@leastwise/base'

type Call = (...given: unknown[]) => unknown

/** Runs the call on copies of its arguments, and wipes the keys in those copies afterwards. */
const copying =
  (call: Call): Call =>
  async (...given) => {
    const copies = given.map((one) => copyWithKeys(one))
    try {
      return await call(...copies.map(([copy]) => copy))
    } finally {
      for (const [, wipe] of copies) wipe()
    }
  }

/**
 * Lets each asynchronous call of a publisher copy its arguments at once. A call reads them only in its turn, and the
 * application may have changed them by then.
 */
export const withCopiedArguments = <Calls extends { readonly beforePublishing?: unknown }>(
  publisher: Calls,
): Calls => ({
  ...(Object.fromEntries(
    Object.entries(publisher).map(([name, call]) => [name, copying(call as Call)]),
  ) as unknown as Calls),
  // This call is synchronous, so it stays as it is.
  beforePublishing: publisher.beforePublishing,
})
