// SPDX-License-Identifier: MIT
// UTF-8. Some environments, such as jsdom, have no global TextEncoder: there
// the entry point for Node supplies it.

interface Classes {
  TextEncoder: new () => { encode(text: string): Uint8Array };
  TextDecoder: new (
    encoding: string,
    options: { fatal: boolean; ignoreBOM: boolean },
  ) => { decode(data: Uint8Array): string };
}

function makeCodecs({ TextEncoder, TextDecoder }: Classes) {
  return {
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
  const { strict } = getCodecs();
  try {
    return strict.decode(data);
  } catch {
    return undefined;
  }
}
