# SPDX-License-Identifier: MIT
if(NOT KVS_PLUGIN_TRANSPORT_GRPC)
  return()
endif()

# Generates the structures and descriptors of the public services, which transcode.c uses, and the
# descriptions of all services for server reflection. Warnings are disabled for generated sources.
set(proto_dir ${PROJECT_SOURCE_DIR}/sdk/proto)
set(described kvs/v1/items.proto kvs/v1/documents.proto kvs/v1/transactions.proto
  kvs/v1/tables.proto kvs/v1/cluster.proto)
set(protos ${described} kvs/v1/peer.proto grpc/health/v1/health.proto
  grpc/reflection/v1/reflection.proto grpc/reflection/v1alpha/reflection.proto)
list(TRANSFORM protos PREPEND ${proto_dir}/ OUTPUT_VARIABLE proto_files)
list(TRANSFORM described PREPEND ${CMAKE_CURRENT_BINARY_DIR}/ OUTPUT_VARIABLE generated)
list(TRANSFORM generated REPLACE "\\.proto$" ".pb-c.c")
set(headers ${generated})
list(TRANSFORM headers REPLACE "\\.c$" ".h")
add_custom_command(OUTPUT ${generated} ${headers}
  COMMAND ${PROTOC_C} -I${proto_dir} --c_out=${CMAKE_CURRENT_BINARY_DIR} ${described}
  WORKING_DIRECTORY ${proto_dir} DEPENDS ${proto_files})
add_custom_target(generated DEPENDS ${headers}) # for tools that analyse the sources without building them
set(descriptors ${CMAKE_CURRENT_BINARY_DIR}/descriptors)
add_custom_command(OUTPUT ${descriptors}.bin
  COMMAND ${PROTOC_C} -I${proto_dir} --include_imports --descriptor_set_out=${descriptors}.bin
    ${protos}
  WORKING_DIRECTORY ${proto_dir} DEPENDS ${proto_files})
add_custom_command(OUTPUT ${descriptors}.c
  COMMAND ${CMAKE_COMMAND} -DIN=${descriptors}.bin -DOUT=${descriptors}.c -DNAME=GRPC_DESCRIPTORS
    -DHEADER=${CMAKE_CURRENT_SOURCE_DIR}/descriptors.h -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS ${descriptors}.bin embed.cmake descriptors.h)
add_library(grpc-messages STATIC ${generated} ${descriptors}.c)
target_include_directories(grpc-messages SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(grpc-messages PUBLIC PkgConfig::PROTOBUF_C)

kvs_plugin(KIND transport NAME grpc
  SOURCES grpc.c message.c state.c link.c intake.c server.c client.c tls.c rpc.c service.c transcode.c from_json.c peer.c
    documents.c pipeline.c health.c
  LIBS kvs::net grpc-messages PkgConfig::NGHTTP2 PkgConfig::PROTOBUF_C PkgConfig::GNUTLS)
