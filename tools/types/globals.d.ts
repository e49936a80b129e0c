// The globals that pure code may see. Everything else (timers, process, console, fetch, files) does not exist there,
// so that a core module cannot reach the world even by accident.

interface TextEncoder {
  encode(input?: string): Uint8Array<ArrayBuffer>
  encodeInto(source: string, destination: Uint8Array): { readonly read: number; readonly written: number }
}
declare const TextEncoder: { new (): TextEncoder }

interface TextDecoder {
  decode(input?: Uint8Array): string
}
declare const TextDecoder: {
  new (label?: string, options?: { readonly fatal?: boolean; readonly ignoreBOM?: boolean }): TextDecoder
}

interface AbortSignal {
  readonly aborted: boolean
  readonly reason: unknown
  throwIfAborted(): void
  addEventListener(type: 'abort', listener: () => void, options?: { readonly once?: boolean }): void
  removeEventListener(type: 'abort', listener: () => void): void
}

// Cancelling a wait of one's own is no access to the world.
declare const AbortController: { new (): { readonly signal: AbortSignal; abort(reason?: unknown): void } }
declare const DOMException: { new (message: string, name: string): Error }
