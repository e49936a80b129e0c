/** For a smaller buffer, freeing takes more time than it saves. */
const MIN_FREED_BYTES = 64 * 1024

/**
 * Frees the memory of a large array at once, without waiting for garbage collection. The array is empty afterwards. An
 * array that is only a part of its buffer is left alone.
 *
 * A cipher allocates a new buffer for each result. For 256 KiB, getting new memory from the system takes longer than
 * the encryption. Memory that was just freed is reused instead.
 */
export function freeMemory({ buffer, byteLength }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer && byteLength >= MIN_FREED_BYTES && byteLength === buffer.byteLength)
    buffer.transfer(0)
}
