/* SPDX-License-Identifier: MIT
 *
 * What the core knows about plugins by name. This list is frozen: nothing is added or removed.
 *
 * Plugins declare by flags how their methods, parameters and options are to be protected. Before
 * ABI 1.8, the host went by these names. They keep their meaning for every plugin, also one that is
 * built today, so that no rebuild loses a protection. tests/lint/layers.py keeps such names out of
 * the other files of the core. */
#ifndef KVS_CORE_FROZEN_H
#define KVS_CORE_FROZEN_H

#include "kvs/access.h"

/* These return the declared flags, and those that the name implies. */
uint32_t kvs__method_flags(const struct kvs_method *m);
uint32_t kvs__param_flags(const struct kvs_param *p);
uint32_t kvs__option_flags(const struct kvs_plugin *plugin, const struct kvs_opt *o);
/* Whether the action of an audit event implies is_sign_in. */
int kvs__action_signs_in(const char *action);

/* Options that let a listener be reached. They have no flags, which would remove protection. */
#define KVS__OPTION_CERTIFICATE        "tls.certificate"
#define KVS__OPTION_CLIENT_CA          "tls.client_ca"
#define KVS__OPTION_CLIENT_CERTIFICATE "tls.client_certificate"
#define KVS__OPTION_ADVERTISE          "advertise"
/* Options that show whether a server with consensus is alone. */
#define KVS__OPTION_MEMBERS  "members"
#define KVS__OPTION_METADATA "metadata"

/* Where the audit finds what a change concerns: members of a body, and the header Location. */
#define KVS__MEMBER_ID       "id"
#define KVS__MEMBER_NAME     "name"
#define KVS__MEMBER_KEEP_AS  "keep_as"
#define KVS__TABLES_LOCATION "/v1/tables/"

/* The service whose file `kvsd user` edits, and the fact with its digest of that file. */
#define KVS__USERS_SERVICE "dashboard"
#define KVS__USERS_OPTION  "users_file"
#define KVS__USERS_SETTING "plugins.service." KVS__USERS_SERVICE "." KVS__USERS_OPTION
#define KVS__USERS_FACT    "users"

#endif
