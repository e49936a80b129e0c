import { errorCodeOf } from '@leastwise/contract'

/**
 * Yields a signed export. An operator with `ownZoneOnly` may not read the export, which has all zones. That operator
 * gets the lines of its zone without a signature.
 */
export async function* readSignedOrOwnLines(
  signed: AsyncIterable<unknown>,
  readOwn: () => AsyncIterable<unknown> | Promise<readonly unknown[]>,
  note: (text: string) => void,
): AsyncGenerator<unknown, void, void> {
  try {
    yield* signed
  } catch (error) {
    if (errorCodeOf(error) !== 'NOT_ALLOWED') throw error
    yield* await readOwn()
    note('warning: these lines are not signed, because the signed file has all zones; --verify cannot check them')
  }
}
