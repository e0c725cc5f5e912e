/* SPDX-License-Identifier: MIT
 *
 * The first click of a double click often puts another button under the pointer: Stop in place of
 * Start, or a confirmation. The user has not seen that button, so it ignores the second click. */

export function guardDoubleClicks(): void {
  let first: { button: Element | null; text?: string } = { button: null };

  addEventListener(
    'click',
    (e) => {
      const button = (e.target as Element).closest('button');
      const submits = button?.form && button.type === 'submit';

      if (e.detail <= 1) {
        first = { button, text: button?.textContent };
      } else if (
        button &&
        (submits || button !== first.button || button.textContent !== first.text)
      ) {
        e.preventDefault();
        e.stopPropagation();
      }
    },
    true,
  );
}
