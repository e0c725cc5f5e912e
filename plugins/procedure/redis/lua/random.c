/* SPDX-License-Identifier: MIT
 *
 * math.random and math.randomseed; see lua_private.h.
 *
 * Those of Lua share one state with the whole process. Here each run of a script has its own. The
 * generator is lrand48 of POSIX, so that a seed gives the same numbers as in Redis and Valkey. */
#include <math.h>

#include "lua_private.h"

#define MULTIPLIER    UINT64_C(0x5deece66d)
#define INCREMENT     11u
#define SEED_LOW_BITS 0x330eu

static double fraction_next(struct interpreter *it)
{
    if (!it->is_seeded) {
        it->random = kvs_random_next(&it->db->random);
        it->is_seeded = 1;
    }
    it->random = it->random * MULTIPLIER + INCREMENT;
    return (double)((it->random >> 17 & INT32_MAX) % INT32_MAX) / INT32_MAX;
}

int math_random(lua_State *lua)
{
    double fraction = fraction_next(interpreter_of(lua)), least, most;
    int count = lua_gettop(lua);

    if (count == 0) {
        lua_pushnumber(lua, fraction);
        return 1;
    }
    if (count > 2) {
        return luaL_error(lua, "wrong number of arguments");
    }
    least = count == 1 ? 1 : luaL_checkint(lua, 1);
    most = luaL_checkint(lua, count);
    luaL_argcheck(lua, least <= most, count, "interval is empty");
    lua_pushnumber(lua, least + floor(fraction * (most - least + 1)));
    return 1;
}

int math_randomseed(lua_State *lua)
{
    struct interpreter *it = interpreter_of(lua);

    it->random = (uint64_t)luaL_checkinteger(lua, 1) << 16 | SEED_LOW_BITS;
    it->is_seeded = 1;
    return 0;
}
