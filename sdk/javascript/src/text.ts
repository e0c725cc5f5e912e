// SPDX-License-Identifier: MIT
// UTF-8 and base64. Some environments, such as jsdom, have no global
// TextEncoder: there the entry point for Node supplies it.

interface Classes {
  TextEncoder: new () => { encode(text: string): Uint8Array };
  TextDecoder: new (
    encoding: string,
    options: { fatal: boolean; ignoreBOM: boolean },
  ) => { decode(data: Uint8Array): string };
  /** Several times as fast, where it exists. */
  Buffer?: typeof Buffer;
  isUtf8?: (data: Uint8Array) => boolean;
}

function makeCodecs({ TextEncoder, TextDecoder, Buffer, isUtf8 }: Classes) {
  return {
    isUtf8,
    bufferOf:
      Buffer &&
      ((data: Uint8Array) =>
        Buffer.from(data.buffer, data.byteOffset, data.length)),
    encoder: new TextEncoder(),
    strict: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }),
    lenient: new TextDecoder('utf-8', { fatal: false, ignoreBOM: true }),
  };
}

let codecs: ReturnType<typeof makeCodecs> | undefined;
const getCodecs = () => (codecs ??= makeCodecs(globalThis));

export function useTextClasses(classes: Classes): void {
  codecs = makeCodecs(classes);
}

export const toUtf8 = (text: string): Uint8Array =>
  getCodecs().encoder.encode(text);

/** Replaces bytes that are not UTF-8. */
export const fromUtf8 = (data: Uint8Array): string =>
  getCodecs().lenient.decode(data);

/** Returns undefined if the bytes are not UTF-8. */
export function fromValidUtf8(data: Uint8Array): string | undefined {
  const { strict, isUtf8 } = getCodecs();
  if (isUtf8?.(data) === false) return undefined; // an exception is slow
  try {
    return strict.decode(data);
  } catch {
    return undefined;
  }
}

/** Returns a function like `fromUtf8` for parts of these bytes. */
export function textsOf(
  data: Uint8Array,
): (begin: number, end: number) => string {
  const buffer = getCodecs().bufferOf?.(data);
  if (buffer) return (begin, end) => buffer.toString(undefined, begin, end);
  return (begin, end) => fromUtf8(data.subarray(begin, end));
}

export function toBase64(data: Uint8Array): string {
  return (
    getCodecs().bufferOf?.(data).toString('base64') ??
    btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join(''))
  );
}

export function fromBase64(text: string): Uint8Array {
  const letters = atob(text);
  const data = new Uint8Array(letters.length);
  for (let at = 0; at < data.length; at++) data[at] = letters.charCodeAt(at);
  return data;
}
