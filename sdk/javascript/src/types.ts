// SPDX-License-Identifier: MIT
// The types of what a typed table returns. This file has no code.

export type IsAny<T> = 0 extends 1 & T ? true : false;

/** Any members of T, at any depth. */
type Part<T> = T extends readonly unknown[]
  ? T
  : T extends object
    ? { [K in keyof T]?: Part<T[K]> }
    : T;

type Trimmed<S> = S extends ` ${infer R}` | `${infer R} ` ? Trimmed<R> : S;

/** The paths in '$.a,$.b.c' without their beginning: 'a' | 'b.c'. It is string
 * if a path has another form. */
type Paths<S> = S extends `${infer A},${infer B}`
  ? Paths<A> | Paths<B>
  : Trimmed<S> extends `$.${infer P}`
    ? P extends `${string}${'[' | '*'}${string}`
      ? string
      : P
    : string;

type Heads<P> = P extends `${infer H}.${string}` ? H : P;
type Below<P, K> = P extends `${K & string}.${infer R}` ? R : never;

type Picked<T, P> = T extends object
  ? {
      [K in keyof T as K extends Heads<P> ? K : never]: K extends P
        ? T[K]
        : Picked<T[K], Below<P, K>>;
    }
  : T;

/** The value of an item of a Table<T> that was read with the option `select`
 * of the type S, and `values` of the type W. */
export type Value<T, S extends string = never, W extends boolean = true> =
  IsAny<T> extends true
    ? any
    : W extends false
      ? undefined
      : [S] extends [never] | ['$']
        ? T
        : string extends Paths<S>
          ? Part<T>
          : Picked<T, Paths<S>>;

/** Lets a method infer S and W. */
export interface Shape<S extends string, W extends boolean = true> {
  select?: S;
  values?: W;
}
