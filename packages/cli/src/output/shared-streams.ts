// An import of `node:fs` would also load its promises.
const { createWriteStream, fstatSync, writeFileSync } = process.getBuiltinModule('node:fs')
const { Writable } = process.getBuiltinModule('node:stream')

const openOutput = (): NodeJS.WritableStream =>
  new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      try {
        writeFileSync(1, chunk)
        done()
      } catch (error) {
        done(error as Error)
      }
    },
  })

/** A slow reader of the errors must not delay the updates of files, so a thread writes them. */
const openErrors = (): NodeJS.WritableStream => createWriteStream('', { fd: 2, autoClose: false })

function replaceIfShared(name: 'stderr' | 'stdout', fd: number, open: () => NodeJS.WritableStream): void {
  const kind = fstatSync(fd)
  if (kind.isFIFO() || kind.isSocket()) Object.defineProperty(process, name, { value: open(), configurable: true })
}

/**
 * Replaces `process.stdout` and `process.stderr` if they are pipes or sockets. Node's own streams would make these
 * non-blocking for all processes that share them, and the writes of most programs then fail. Call this function before
 * anything uses the streams. Node itself uses `process.stderr` whenever a socket closes.
 */
export function keepSharedStreamsBlocking(): void {
  replaceIfShared('stdout', 1, openOutput)
  replaceIfShared('stderr', 2, openErrors)
}
