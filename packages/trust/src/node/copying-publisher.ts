import { copyArgument, isBytes } from '@leastwise/base'

type Call = (...given: unknown[]) => unknown

const copying =
  (call: Call): Call =>
  async (...given) => {
    const copies = given.map((one) => copyArgument(one))
    try {
      return await call(...copies)
    } finally {
      // The copy of a value to seal.
      const { value } = Object(copies[0]) as { readonly value?: unknown }
      if (isBytes(value) && copies[0] !== given[0]) value.fill(0)
    }
  }

/** Lets each asynchronous call of a publisher copy its arguments, because it waits for its turn before it reads them. */
export const withCopiedArguments = <Calls extends { readonly beforePublishing?: unknown }>(
  publisher: Calls,
): Calls => ({
  ...(Object.fromEntries(
    Object.entries(publisher).map(([name, call]) => [name, copying(call as Call)]),
  ) as unknown as Calls),
  beforePublishing: publisher.beforePublishing,
})
