// An import of `node:fs` would also load its promises.
const { fstatSync, write, writeSync } = process.getBuiltinModule('node:fs')
const { Writable } = process.getBuiltinModule('node:stream')

const FULL_PIPE_PAUSE_MS = 50

/**
 * Writes in a thread, because a slow reader must not delay the updates of files. Another process, such as a program of
 * Node, may have made the shared pipe non-blocking. A write then fails while the pipe is full, and is repeated.
 */
function writeAll(fd: number, chunk: Buffer, done: (error: Error | null) => void): void {
  write(fd, chunk, (error, count) => {
    if (error?.code === 'EAGAIN') setTimeout(writeAll, FULL_PIPE_PAUSE_MS, fd, chunk, done)
    else if (error === null && count < chunk.length) writeAll(fd, chunk.subarray(count), done)
    else done(error)
  })
}

/** Returns the count of the bytes that were written at once. `writeAll` reports an error that lasts. */
function tryWrite(fd: number, chunk: Buffer): number {
  try {
    return writeSync(fd, chunk)
  } catch {
    return 0
  }
}

/** Writes at once if it can, as Node does. Otherwise the output of a handler of `exit` would be lost. */
const openOutput = (): NodeJS.WritableStream =>
  new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      const count = tryWrite(1, chunk)
      if (count === chunk.length) done()
      else writeAll(1, chunk.subarray(count), done)
    },
  })

/** An error loses only one line, and does not end the stream. A named pipe can get a new reader. */
const openErrors = (): NodeJS.WritableStream =>
  new Writable({ write: (chunk: Buffer, _encoding, done) => writeAll(2, chunk, () => done()) })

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
