/* SPDX-License-Identifier: MIT
 *
 * What a filter (RFC 9535) means for a deletion of many items. */

const STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/gs;

/* Splits a text at the operators && and || that are outside of all brackets. */
function operandsOf(text: string): string[] {
  const operands = [''];
  let depth = 0;

  for (const [token] of text.matchAll(/&&|\|\||./gs)) {
    depth += Number('(['.includes(token)) - Number(')]'.includes(token));
    if (depth === 0 && token.length === 2) {
      operands.push('');
    } else {
      operands[operands.length - 1] += token;
    }
  }
  return operands.map((operand) => operand.trim());
}

/* The text with the contents of its outermost brackets replaced by as many dots. */
function outline(text: string): string {
  let depth = 0;

  return text.replace(/./gs, (c) => {
    depth -= Number(')]'.includes(c));
    const shown = depth === 0 ? c : '.';

    depth += Number('(['.includes(c));
    return shown;
  });
}

function isExistence(operand: string): boolean {
  const outer = outline(operand);
  const last = operand.slice(outer.lastIndexOf('[') + 1, -1).trim();

  if (/[=<>]/.test(outer) || !/^[@$(]/.test(outer)) {
    return false; // a comparison, a negation or a function
  }
  if (outer.startsWith('(')) {
    return operandsOf(operand.slice(1, -1)).some(isExistence);
  }
  return outer.endsWith(']') && last.startsWith('?')
    ? operandsOf(last.slice(1)).some(isExistence)
    : true;
}

/* Whether the filter passes a value merely because it has some member, which may be false or null.
 * A test under a negation does not count. This is the rule of kvsctl. */
export function testsExistence(filter: string): boolean {
  return operandsOf(filter.replace(STRING, '""').replace(/^\s*\?/, '')).some(isExistence);
}
